package functions

import "fmt"

// Distributions select the instances of a topic's targets that receive the output of its steps.
const (
	DistributeByKey     = "key"       // the instance with the output's key; the default
	DistributeForward   = "forward"   // one instance in the task that read the record
	DistributeRebalance = "rebalance" // one instance per task, in turn
	DistributeBroadcast = "broadcast" // one instance in every task
)

// KeylessAddress stands for the key of a keyless record that is redriven to a step.
const KeylessAddress = "(no key)"

func parseSteps(v value) (steps []TypeName) {
	for _, element := range v.list() {
		steps = append(steps, convert(element, TypeName{}, ParseTypeName))
	}
	return steps
}

func checkDistribution(f *findings, path string, t *IngressTopic) {
	tooMany(f, path+".steps", len(t.Steps))
	emptyOrOneOf(f, path+".distribution", t.Distribution, DistributeByKey, DistributeForward, DistributeRebalance, DistributeBroadcast)
	if t.Distribution != "" && t.Distribution != DistributeByKey && (len(t.Steps) == 0 || len(t.Targets) == 0) {
		f.add(path+".distribution", "set both steps and targets, or remove it", "distribution applies to the output that steps pass to targets")
	}
}

// functionSpecs returns the functions and steps of all modules, which must have descriptions.
func (j *Job) functionSpecs() map[TypeName]*FunctionSpec {
	specs := map[TypeName]*FunctionSpec{}
	for i := range j.Modules {
		for k := range j.Modules[i].Description.Functions {
			spec := &j.Modules[i].Description.Functions[k]
			specs[spec.Type] = spec
		}
	}
	return specs
}

// checkSteps checks that steps are stateless, and that topics list only steps as such.
func (j *Job) checkSteps(f *findings, specs map[TypeName]*FunctionSpec) {
	var names []string
	for i := range j.Modules {
		for _, spec := range j.Modules[i].Description.Functions {
			if !spec.Step {
				continue
			}
			names = append(names, spec.Type.String())
			if len(spec.States)+len(spec.Handlers) > 0 || spec.EventTime != nil {
				f.add(fmt.Sprintf("modules[%d]", i), "register it as a function", "step %s cannot have state, timers or named handlers", spec.Type)
			}
		}
	}
	for i := range j.Ingresses {
		for k := range j.Ingresses[i].Topics {
			for n, step := range j.Ingresses[i].Topics[k].Steps {
				switch path := fmt.Sprintf("ingresses[%d].topics[%d].steps[%d]", i, k, n); {
				case specs[step] == nil:
					f.add(path, didYouMean(step.String(), names), "no module has step %s", step)
				case !specs[step].Step:
					f.add(path, "list it under targets", "%s is a function, not a step", step)
				}
			}
		}
	}
}
