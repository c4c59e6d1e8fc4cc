package attention

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
)

// quietInput warns if a quiet ingress would keep the messages of an ordered function waiting.
func quietInput(job *functions.Job) (warnings []functions.Warning) {
	ordered, found := firstOrdered(job)
	if !found {
		return nil
	}
	followed := slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool { return in.Watermark.FollowClock && in.Bounded == nil })
	for i := range job.Ingresses {
		in, missing := &job.Ingresses[i], "watermark.followClock"
		switch {
		case in.Watermark.Strategy == functions.WatermarkNone || in.Bounded != nil:
			continue
		case in.Watermark.IdleTimeout == 0:
			missing = "watermark.idleTimeout and followClock"
		case followed:
			continue
		}
		warnings = append(warnings, functions.Warning{Code: "ordered-quiet-input", Subject: in.ID, Text: fmt.Sprintf(
			"while this ingress is quiet, messages for the ordered function %s keep waiting; set %s", ordered, missing)})
	}
	return warnings
}

func firstOrdered(job *functions.Job) (name functions.TypeName, found bool) {
	for _, m := range job.Modules {
		if m.Description == nil {
			continue
		}
		for _, spec := range m.Description.Functions {
			if spec.EventTime.Order() != nil {
				return spec.Type, true
			}
		}
	}
	return name, false
}
