package functions

import (
	"errors"
	"fmt"
	"regexp/syntax"

	"github.com/weir-run/weir/internal/base/regexcost"
)

// Limits for a whole job, because each task compiles all of its expressions and patterns.
const (
	maxExpressionBytes = 128 << 10
	maxPatternCost     = 2 * regexcost.Max
)

// checkCost reports whether the job's expressions and patterns are cheap enough to compile.
func (j *Job) checkCost(f *findings) bool {
	var expressions, patterns int
	count := func(d *Decoding) { expressions += len(d.Key) + len(d.Filter) + len(d.EventTime) }
	for i := range j.Webhooks {
		count(&j.Webhooks[i].Decoding)
	}
	for i := range j.Ingresses {
		for k := range j.Ingresses[i].Topics {
			t := &j.Ingresses[i].Topics[k]
			if count(&t.Decoding); t.Pattern == "" {
				continue
			}
			cost, err := regexcost.Of(t.Pattern)
			_, invalid := errors.AsType[*syntax.Error](err) // checkIngressTopic reports it
			if patterns += cost.Compile; err != nil && !invalid || patterns > maxPatternCost {
				f.add(fmt.Sprintf("ingresses[%d].topics[%d].pattern", i, k), "shorten it, or use smaller repeat counts",
					"pattern %.80q exceeds the limit of %d instructions, or %d for a whole job", t.Pattern, regexcost.Max, maxPatternCost)
				return false
			}
		}
	}
	if expressions > maxExpressionBytes {
		f.add("ingresses", "move some of them into steps", "the job's expressions have %d bytes; the limit is %d", expressions, maxExpressionBytes)
	}
	return expressions <= maxExpressionBytes
}
