package wasm

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// exportTrace is the optional export by which an interpreter reports where its start-up was stopped.
const exportTrace = "weir_trace"

// startup watches a module's first run, to name the limit that stops it and the code that is at fault.
//
// A Go guest's call stack does not show the package, because Go discards the WebAssembly stack
// whenever it switches goroutines. The runtime's record of each package does (runtime.initTask).
type startup struct {
	module   *module
	instance *Instance
	tasks    []initTask
	hasTasks bool  // they were searched for, which is too slow to do for every module
	sampled  int64 // fuel at the last sample
}

type initTask struct {
	at   uint32 // of its state
	name string
	fuel int64
}

var initFunction = regexp.MustCompile(`^(.+)\.init(\.\d+)?$`)

// findInitTasks searches static data for a state of 0, a count and the address of an init function.
func findInitTasks(memory []byte) (tasks []initTask) {
	packages := map[uint64]string{}
	goSymbols(memory, func(function uint32, name []byte) {
		if match := initFunction.FindSubmatch(name); match != nil {
			packages[uint64(function+firstFunction)<<16] = strings.ReplaceAll(symbol(match[1]), "%2e", ".")
		}
	})
	for at := 0; at+16 <= len(memory) && len(tasks) < len(packages); at += 8 {
		if name := packages[le.Uint64(memory[at+8:])]; name != "" && le.Uint32(memory[at:]) == 0 && le.Uint32(memory[at+4:]) > 0 {
			tasks = append(tasks, initTask{at: uint32(at), name: name})
		}
	}
	return tasks
}

// running returns the Go package that is being initialised, or nil.
func (s *startup) running() *initTask {
	const inProgress = 1
	if !s.hasTasks && s.module.standard {
		s.tasks, s.hasTasks = findInitTasks(staticData(s.module)), true
	}
	for k := range s.tasks {
		if state, _ := s.instance.memory.ReadUint32Le(s.tasks[k].at); state == inProgress {
			return &s.tasks[k]
		}
	}
	return nil
}

// sample runs after each slice of fuel.
func (s *startup) sample() time.Duration {
	spent := s.instance.limits.Fuel + s.instance.granted - s.instance.rest
	if spent > trialFuel {
		if task := s.running(); task != nil {
			task.fuel += spent - s.sampled
		}
	}
	s.sampled = spent
	return 0
}

// explain adds the limit and the place to the refusal of a run that exceeded a limit.
func (s *startup) explain(err error) error {
	r, ok := errors.AsType[*Refusal](err)
	if !ok {
		return err
	}
	var limit string
	limits, task := s.instance.limits, s.running()
	limits.Fuel += s.instance.granted
	switch {
	case errors.Is(r, ErrFuel):
		limit = fmt.Sprintf("%d million units of fuel (%v), regardless of limits.time",
			limits.Fuel/1e6, time.Duration(limits.Fuel/(unitsPerSecond/1e9)))
		for k, other := range s.tasks {
			if task != nil && other.fuel > task.fuel {
				task = &s.tasks[k]
			}
		}
	case errors.Is(r, ErrMemory):
		limit = fmt.Sprintf("%d MiB of memory, regardless of limits.memory", limits.Memory>>20)
	case errors.Is(r, ErrDepth):
		limit = fmt.Sprintf("a call depth of %d small frames", limits.Depth+limits.extraDepth)
	default:
		return err
	}
	if task == nil {
		limit += s.trace()
	} else if errors.Is(r, ErrFuel) {
		limit += fmt.Sprintf(", and package %s used %d%% of it", task.name, 100*task.fuel/limits.Fuel)
	} else {
		limit += ", and was stopped in package " + task.name
	}
	// The limit precedes the guest's output, which may be cut off.
	r.Detail = strings.Replace(r.Detail, r.cause.Error(), r.cause.Error()+": start-up may use "+limit, 1)
	return r
}

// trace returns the end of a sentence with an interpreter's stack, or "" if there is none.
func (s *startup) trace() (text string) {
	i := s.instance
	if i.guest.ExportedFunction(exportTrace) == nil {
		return ""
	}
	i.limits.Fuel = trialFuel
	i.begin()
	i.depth.Set(uint64(i.limits.Depth))
	place, err := i.ask(exportTrace, 0)
	stack, _ := i.memory.Read(uint32(place>>32), min(uint32(place), maxScriptBytes))
	if err != nil || len(stack) == 0 {
		return ""
	}
	for line := range strings.Lines(string(stack)) {
		text += "\n" + symbol([]byte(line))
	}
	return ", and was stopped" + text
}
