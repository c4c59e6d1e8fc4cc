package integration_test

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
)

func TestVersionsAndSavepointsKeepTheirModules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Modules["v2"] = counter
		expect := func(stepErr error, want ...string) {
			t.Helper()
			used, err := c.Jobs.ModulesInUse(t.Context())
			if stepErr != nil || err != nil || !slices.Equal(slices.Sorted(maps.Keys(used)), want) {
				t.Fatalf("got %v, %v, %v; want %v", used, stepErr, err, want)
			}
		}
		c.Deploy(c.Job("job", "v1", 1))
		c.Deploy(c.Job("job", "v2", 1))
		_, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "last")
		expect(err, "v1", "v2")
		expect(c.Jobs.Delete(t.Context(), "job"), "v2")
		expect(c.Jobs.DeleteSavepoint(t.Context(), "last"))
	})
}
