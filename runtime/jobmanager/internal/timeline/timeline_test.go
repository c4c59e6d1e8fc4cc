package timeline

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestASlowReaderLearnsWhatItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		w, _ := h.Open("red", "job", "t/a", []byte("ann"))
		first, _ := w.Read("")
		for range 10 {
			for _, job := range []string{"job", "other"} {
				h.Add(job, []wire.Captured{{Watch: w.Request.ID, Invocation: &wire.Invocation{}, Bytes: maxWatchBytes / 4}})
			}
		}
		if got, _ := w.Read(first.Cursor); got.Missed != 6 || len(got.Invocations) != 4 || got.Invocations[0].Sequence != 7 {
			t.Errorf("%+v", got)
		}
		for _, cursor := range []string{"3", first.Cursor + "11", first.Cursor + "x"} {
			if got, _ := w.Read(cursor); !got.Restarted || len(got.Invocations) != 4 {
				t.Errorf("cursor %q: %+v", cursor, got)
			}
		}
	})
}

func TestTheServerLimitsWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		for i := range maxWatches + 1 {
			if _, err := h.Open("red", strconv.Itoa(i), "t/a", []byte("ann")); errors.Is(err, ErrLimit) != (i == maxWatches) {
				t.Errorf("watch %d: %v", i, err)
			}
		}
		if _, err := h.Open("blue", "job", "t/a", []byte("ann")); err != nil {
			t.Errorf("another namespace: %v", err)
		}
		time.Sleep(2 * Lease)
		if _, err := h.Open("red", "job", "t/a", []byte("ann")); err != nil {
			t.Errorf("after the leases have ended: %v", err)
		}
	})
}
