package lifecycle

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
)

var operationNames = [operations]string{
	OpDeploy: "deploy", OpMove: "move", OpStop: "stop", OpStopToSave: "stop-to-save", OpResume: "resume", OpRestart: "restart",
	OpDelete: "delete", OpSavepoint: "savepoint", OpBackup: "backup", OpEdit: "edit", OpRetireState: "retire-state", OpKeepPoint: "keep-point",
	OpDeletePoint: "delete-point", OpUpkeep: "upkeep", OpSleep: "sleep", OpYield: "yield",
}

// TestAdmission runs testdata/admit.txt, which describes its format.
func TestAdmission(t *testing.T) {
	text, err := os.ReadFile("testdata/admit.txt")
	if err != nil {
		t.Fatal(err)
	}
	ends := runScripts(t)
	var inProgress []string
	for _, block := range strings.Split(string(text), "\n== ")[1:] {
		lines := strings.Split(strings.TrimSpace(block), "\n")
		title, parent, _ := strings.Cut(lines[0], " < ")
		names, _, _ := strings.Cut(title, ":")
		inProgress = append(inProgress, strings.Fields(names)...)
		s, ok := ends[parent]
		if !ok {
			t.Fatalf("%s: unknown script %q", title, parent)
		}
		s.facts.HasRun = true
		want := s.situation(lines[1:])
		for op, name := range operationNames {
			if got := s.machine.Admit(Operation(op), s.facts); got != want[name] {
				t.Errorf("%s: %q gets the answer %q, want %q", title, name, got, want[name])
			}
		}
	}
	for op, name := range operationNames {
		if !slices.Contains(inProgress, name) {
			t.Errorf("no block has operation %s in progress", cmp.Or(name, "after "+operationNames[max(op-1, 0)]))
		}
	}
}

// situation applies the events and changes of a block, and returns its answers by operation.
func (s *scripted) situation(lines []string) map[string]Answer {
	answers := map[string]Answer{}
	for _, line := range lines {
		answer, names, isAnswer := strings.Cut(line, ": ")
		switch {
		case isAnswer:
			for name := range strings.FieldsSeq(names) {
				answers[name] = Answer(answer)
			}
		case line[0] == '+' || line[0] == '-':
			s.change(strings.Fields(line))
		default:
			s.step(strings.Fields(line))
		}
	}
	return answers
}
