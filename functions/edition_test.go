package functions_test

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

func TestAJobHasTheLowestEditionOfItsModules(t *testing.T) {
	first := functions.Module{Description: &functions.Description{Features: []string{"http"}}}
	second := functions.Module{Description: &functions.Description{Features: []string{"http", "edition-2"}}}
	for name, c := range map[string]struct {
		modules []functions.Module
		want    abi.Edition
	}{
		"no module":  {nil, 1},
		"unbound":    {[]functions.Module{{}}, 1},
		"undeclared": {[]functions.Module{first}, 1},
		"declared":   {[]functions.Module{second, second}, 2},
		"mixed":      {[]functions.Module{second, first}, 1},
	} {
		job := functions.Job{Modules: c.modules}
		if got := job.Edition(); got != c.want {
			t.Errorf("%s: edition %d, want %d", name, got, c.want)
		}
	}
}
