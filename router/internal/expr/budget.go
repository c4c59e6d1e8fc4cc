package expr

import (
	"errors"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/weir-run/weir/internal/guest/values"
)

const (
	// maxSteps limits the calls and field accesses of one evaluation, because it blocks a task.
	maxSteps = 100_000
	// An evaluation may read or write maxWork bytes, and workPerByte more for each byte of the value.
	maxWork, workPerByte = 16 << 20, 4
	// maxElements limits the JSON that cel-go receives, which is many times larger after parsing.
	maxElements = 2_000_000

	elementWork = 32   // to visit or store an element of a list or map
	printWork   = 512  // to format one; a double can have 309 digits before the point and 100 after
	zoneWork    = 4096 // to load a time zone
	compileWork = 256  // for each instruction of a regular expression
)

// budget is the remaining work of an evaluation. cel-go's own cost limit charges a call after it
// has run, which is too late if the result does not fit in memory.
type budget int64

// spend cancels the evaluation if n exceeds the budget. Program.Eval recovers this panic. An error
// value would not do, because || and loops continue after one.
func (b *budget) spend(n int) {
	if *b -= budget(n); *b < 0 {
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded,
			Message: "cost limit exceeded; simplify the expression, or move this work into a step"})
	}
}

// charge spends what a call can cost. Comparisons and regular expressions add their own charges.
func (b *budget) charge(function string, args []ref.Val) {
	for _, arg := range args {
		b.spend(scalarWork(arg))
	}
	switch function {
	case rangeFunction, operators.Add, "optional.unwrap", "unwrapOpt":
		for _, arg := range args {
			if _, accumulator := arg.(traits.MutableLister); !accumulator {
				b.spend(elementWork * elements(arg))
			}
		}
	case "replace":
		b.spend(occurrences(args, 3) * len(textAt(args, 2)))
	case "split":
		b.spend(occurrences(args, 2) * elementWork)
	case "join":
		b.visit(args[0], elementWork+len(textAt(args, 1)))
	case "format":
		b.visit(args[1], printWork)
	case "indexOf", "lastIndexOf": // a naive search
		b.spend(len(textAt(args, 0)) * (len(textAt(args, 1)) / 4))
	default:
		if strings.HasPrefix(function, "get") && len(args) == 2 {
			b.spend(zoneWork)
		}
	}
}

// visit charges for everything in v. A list that holds another twice pays for it twice.
func (b *budget) visit(v ref.Val, perElement int) {
	b.spend(scalarWork(v) + perElement*elements(v))
	switch v := v.(type) {
	case *types.Optional:
		if v.HasValue() {
			b.visit(v.GetValue(), perElement)
		}
	case traits.Iterable:
		for it := v.Iterator(); it.HasNext() == types.True; {
			element := it.Next()
			b.visit(element, perElement)
			if m, ok := v.(traits.Mapper); ok {
				b.visit(m.Get(element), perElement)
			}
		}
	}
}

func scalarWork(v ref.Val) int {
	switch v := v.(type) {
	case types.String:
		return len(v)
	case types.Bytes:
		return len(v)
	case exact:
		return len(v.digits) * 16
	}
	return 0
}

func elements(v ref.Val) int {
	switch v.(type) {
	case traits.Lister, traits.Mapper:
		n, _ := v.(traits.Sizer).Size().(types.Int)
		return int(n)
	}
	return 0
}

func textAt(args []ref.Val, i int) string {
	if i >= len(args) {
		return ""
	}
	s, _ := args[i].(types.String)
	return string(s)
}

// occurrences counts the second argument in the first, up to the optional argument at limitIndex.
func occurrences(args []ref.Val, limitIndex int) int {
	n := strings.Count(textAt(args, 0), textAt(args, 1))
	if limitIndex < len(args) {
		if limit, ok := args[limitIndex].(types.Int); ok && limit >= 0 {
			return min(n, int(limit))
		}
	}
	return n
}

// checkElements applies maxElements to valid JSON.
func checkElements(data []byte) error {
	const objectElements = 8 // the least that a Go map allocates
	if values.Exceeds(data, objectElements, 1, maxElements) {
		return errors.New("the value exceeds the limit of 2 million elements for this expression; use plain field paths, or a step")
	}
	return nil
}
