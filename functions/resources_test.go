package functions_test

import (
	"math"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestPartsOfCoresAddUpExactly(t *testing.T) {
	tenth, left := functions.Resources{Cores: 0.1}, functions.Resources{Cores: 1, Memory: 1 << 30}
	for want := 10; want >= 0; want-- {
		if byCores, byMemory := left.Fit(tenth); byCores != want || byMemory != math.MaxInt {
			t.Fatalf("%s are enough for %d and %d tasks, want %d and any number", left, byCores, byMemory, want)
		}
		left = left.Plus(-1, tenth)
	}
	same(t, left, functions.Resources{Memory: 1 << 30})
}

func TestAShareIsNeverMoreThanItsPart(t *testing.T) {
	same(t, functions.Resources{Cores: 2, Memory: 2 << 30}.Share(3), functions.Resources{Cores: 0.666, Memory: 682 << 20})
}

func TestASizeIsWrittenAsItIsRead(t *testing.T) {
	for _, text := range []string{"2GiB", "1536MiB", "3GB", "500MB", "64KiB", "1kB", "513B"} {
		if bytes, err := functions.ParseSize(text); err != nil || functions.FormatSize(bytes) != text {
			t.Errorf("%s becomes %s, error %v", text, functions.FormatSize(bytes), err)
		}
	}
}
