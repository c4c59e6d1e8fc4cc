package machine

import "testing"

func TestOnlyCompilerThreadsCount(t *testing.T) {
	for name, want := range map[string]float64{"C1 CompilerThre": 12.5, "C2 CompilerThre": 12.5, "GC Thread#0": 0} {
		stat := "4711 (" + name + ") S 4700 4690 4690 0 -1 4194368 52317 0 3 0 1200 50 7 9 20 0 108 0"
		if got := compilerSeconds(stat); got != want {
			t.Errorf("%s: got %v s, want %v", name, got, want)
		}
	}
}
