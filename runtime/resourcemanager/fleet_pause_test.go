package resourcemanager

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestAPauseOfThisProcessStopsNobody(t *testing.T) {
	r := newTroop(0, 1)
	r.tell("jm", ask("a", 1, 2))
	expects(t, "a job waits", r.until(5), "3: start tm-1")
	r.comes("tm-1")
	r.tell("jm", released("a"))
	expects(t, "it has ended", r.until(5), "")
	r.now = r.now.Add(time.Hour)
	expects(t, "an hour is lost", r.tell("", nil), "")
	expects(t, "the pause does not count", r.until(20), "4: stop tm-1")
}

func TestOneWithTasksThatATakeoverHasNotFoundYetIsNotStopped(t *testing.T) {
	r := newTroop(0, 1)
	for range 60 {
		r.now = r.now.Add(time.Second)
		expects(t, "its tasks run", r.tell("tm-1", &wire.Offer{Slots: 2, Running: 1}), "")
	}
	r.alive["tm-1"] = 2
	expects(t, "they have ended", r.until(20), "10: stop tm-1")
}

func TestOneThatRegistersWhenItIsToldToEndGetsNoTask(t *testing.T) {
	r := newTroop(0, 1)
	r.tell("jm", ask("a", 1, 2))
	r.until(5)
	r.obeyed("tm-1", nil)
	expects(t, "it does not come", r.until(60), "31: stop tm-1")
	r.tell("tm-1", &wire.Offer{Slots: 2})
	if strings.Contains(r.table, "grant") {
		t.Errorf("the job is given to one that ends: %s", strings.Join(strings.Fields(r.table), " "))
	}
}

func TestThoseThatAreNotHeardOfAreDismissedAsWell(t *testing.T) {
	r := newTroop(0, 3)
	r.until(5)
	r.tell("jm", ask("a", 1, 6))
	expects(t, "a job waits", r.until(5), "1: start tm-1, start tm-2, start tm-3")
	r.comes("tm-1")
	r.comes("tm-2")
	r.tell("jm", released("a"))
	r.obeyed("tm-3", errors.New("no answer"))
	r.goes("tm-1")
	expects(t, "one is empty", r.until(60), "10: stop tm-2")
	r.obeyed("tm-2", nil)
	r.goes("tm-2")
	expects(t, "the one that is cut off, and the one that may have started", strings.Join(r.living(), " "), "tm-1 tm-3")

	r = newTroop(0, 1)
	r.tell("jm", ask("a", 1, 2))
	r.until(5)
	r.obeyed("tm-1", nil)
	r.tell("jm", released("a"))
	expects(t, "it does not come", r.until(60), "31: stop tm-1")
	r.obeyed("tm-1", errors.New("no answer"))
	r.until(5)
	expects(t, "the one that may not have stopped", strings.Join(r.living(), " "), "tm-1")
}
