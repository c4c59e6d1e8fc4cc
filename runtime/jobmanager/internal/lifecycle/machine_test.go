package lifecycle

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// TestScripts runs the scripts in testdata/lifecycle.txt, which describes their format.
func TestScripts(t *testing.T) { runScripts(t) }

// runScripts returns the end of each script, by its name.
func runScripts(t *testing.T) map[string]scripted {
	text, err := os.ReadFile("testdata/lifecycle.txt")
	if err != nil {
		t.Fatal(err)
	}
	ends := map[string]scripted{
		"new":       {*New(false), Facts{Desired: WantRunning, LogKnown: true}},
		"inherited": {*New(true), Facts{Desired: WantRunning, LogKnown: true}},
	}
	for _, script := range strings.Split(string(text), "\n== ")[1:] {
		lines := strings.Split(strings.TrimSpace(script), "\n")
		name, parent, _ := strings.Cut(lines[0], " < ")
		s, ok := ends[parent]
		if !ok {
			t.Fatalf("%s: unknown script %q", name, parent)
		}
		for _, line := range lines[1:] {
			input, want, _ := strings.Cut(line, " -> ")
			if got := s.step(strings.Fields(input)); got != want {
				t.Errorf("%s: %s\n got: %s\nwant: %s", name, input, got, want)
			}
		}
		ends[name] = s
	}
	return ends
}

type scripted struct {
	machine Machine
	facts   Facts
}

func (s *scripted) change(changes []string) {
	for _, change := range changes {
		if desired, ok := strings.CutPrefix(change, "want="); ok {
			s.facts.Desired = Desired(desired)
		} else {
			reflect.ValueOf(&s.facts).Elem().FieldByName(change[1:]).SetBool(change[0] == '+')
		}
	}
}

func (s *scripted) step(input []string) string {
	s.change(input[1:])
	actions := s.machine.Step(Event(input[0]), s.facts)
	result := fmt.Sprintf("%s %s %v", s.machine.Phase(), s.machine.State(), actions)
	if s.machine.Done() {
		result += " done"
	}
	return result
}
