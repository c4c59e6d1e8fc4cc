package sim

import "slices"

// Reduce looks for a run that fails by the same check as a failed one, with as few operations as
// possible. Another broker, or one operation less, changes the steps of a seed, so each set is tried
// under several schedules. run makes the run of the same seed with other options. Reduce returns nil
// if no run fails.
func Reduce(failed *Result, schedules uint64, run func(Options) *Result) *Result {
	again := func(only []string) *Result {
		o := failed.Options
		o.With, o.Only = nil, only
		for o.Schedule = range schedules {
			if r := run(o); r.Check == failed.Check {
				return r
			}
		}
		return nil
	}
	least := again(failed.Operations)
	if least == nil {
		return nil
	}
	for _, name := range slices.Backward(failed.Operations) { // a row comes after those that it needs
		rest := slices.DeleteFunc(slices.Clone(least.Operations), func(other string) bool { return other == name })
		if len(rest) == 0 || choose(failed.Seed, Options{Only: rest})[name] {
			continue
		}
		if r := again(rest); r != nil {
			least = r
		}
	}
	return least
}
