package integration_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Every bubble begins at the same time: so the clock is ahead at the end of the first, and right again in the second.
func TestASavepointMadeByAClockThatIsAheadLacksNoValue(t *testing.T) {
	const hour = int64(time.Hour / time.Millisecond)
	kept := &checkpoint.MemoryStorage{}
	synctest.Test(t, func(t *testing.T) {
		c := start(t, sessions(hour, 3*hour))
		c.Deploy(c.Job("job", "v1", 2))
		calls(t, c, 0, "set", "7 in")
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Hour) // of the bubble
		if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "ahead"); err != nil {
			t.Fatal(err)
		}
		copySavepoints(t, kept, c.Storage)
		c.Stop()
	})
	// The extra second covers the start of the first cluster, whose duration depends on the schedule.
	for later, want := range map[time.Duration]string{0: "7 in", time.Hour + time.Second: " in"} {
		synctest.Test(t, func(t *testing.T) {
			<-time.After(later) // of the bubble
			c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
			c.Modules["v1"] = sessions(hour, 3*hour)
			copySavepoints(t, c.Storage, kept)
			c.Start()
			c.Ready()
			from(t, c, c.Job("job", "v1", 2), "ahead")
			calls(t, c, 0, "", want)
			c.Stop()
		})
	}
}

func copySavepoints(t *testing.T, to, source checkpoint.Storage) {
	t.Helper()
	names, err := source.List(t.Context(), "savepoints/")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := to.Create(t.Context(), name, func(w io.Writer) error {
			file, err := source.Open(t.Context(), name)
			if err != nil {
				return err
			}
			defer file.Close()
			_, err = io.Copy(w, io.NewSectionReader(file, 0, file.Size()))
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
}
