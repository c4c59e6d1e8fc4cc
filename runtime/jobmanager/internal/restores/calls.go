package restores

import (
	"fmt"
	"slices"
	"strings"
)

// planCalls needs a choice if the job may have called a service since the point. Only running the
// replay shows whether it makes the same calls, and by then a different one has taken effect.
func (p *planned) planCalls(failed int) {
	var services []string
	for _, v := range p.versionsSince() {
		for _, s := range v.Job.Services {
			services = append(services, s.ID)
		}
	}
	slices.Sort(services)
	reason := fmt.Sprintf("calls to %s keep their effects, including those of an earlier replay. An identical call has its earlier idempotency key, "+
		"but a different one takes effect again. A call can differ because the code has changed, or because almost simultaneous inputs are replayed in another order",
		strings.Join(slices.Compact(services), ", "))
	if failed > 0 {
		reason += fmt.Sprintf(". Also, %d call(s) failed, were refused or were cancelled, and can now succeed beside their retries", failed)
	}
	p.need(len(services) > 0 && !p.AcceptRepeats, "--accept-repeats", reason)
}
