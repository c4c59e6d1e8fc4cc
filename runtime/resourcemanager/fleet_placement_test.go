package resourcemanager

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestATaskManagerIsStartedForASlotGroupThatFitsNowhere(t *testing.T) {
	r := newTroop(0, 3)
	r.alive["host"] = 4
	r.until(5)
	r.tell("jm", ask("a", 1, 1))
	r.tell("jm", placed("b", 1, group("bills")))
	expects(t, "three slots are free, beside another group's task", r.until(5), "1: start tm-1")
	expects(t, "it comes", r.comes("tm-1")+r.until(60), "")
	r.tell("jm", placed("c", 1, group("bills")))
	expects(t, "there is room beside a task of the group", r.until(60), "")
	r.tell("jm", placed("d", 1, group("ads")))
	r.tell("jm", placed("e", 1, group("bills")))
	expects(t, "one for each group", r.until(5), "1: start tm-2, start tm-3")
	r.tell("jm", placed("f", 1, group("more")))
	r.comes("tm-2")
	r.comes("tm-3")
	expects(t, "no more are started", r.until(60), "")
	r.explained(t, "slots: 1 needed, 0 of 10 are free, and 5 on TaskManagers used by other slot groups: lower the parallelism, stop another job, or allow more than 3 TaskManagers")
}

func TestNoTaskManagerIsStartedForLabelsThatItWouldNotHave(t *testing.T) {
	r := newTroop(0, 2)
	r.Labels = functions.Labels{"zone": "a"}
	zone := func(z string) functions.Placement { return functions.Placement{Labels: functions.Labels{"zone": z}} }
	r.until(5)
	r.tell("jm", placed("b", 1, zone("b")))
	expects(t, "another zone", r.until(60), "")
	r.explained(t, "slots: 1 needed with zone=b, which none of 0 TaskManagers has: lower the parallelism, stop another job, or start a TaskManager with --labels zone=b")
	r.tell("jm", placed("a", 1, zone("a")))
	expects(t, "its zone", r.until(60), "1: start tm-1")
	expects(t, "it comes without what it was said to have", r.comes("tm-1"), "")
	expects(t, "no others are started in vain", r.until(60), "10: stop tm-1")
}

func TestSlotsAreKeptFreeBesideThoseThatJobsTake(t *testing.T) {
	r := newTroop(0, 4)
	r.Spare = 3
	expects(t, "nobody waits", r.until(20), "3: start tm-1, start tm-2")
	expects(t, "four are free", r.comes("tm-1")+r.comes("tm-2")+r.until(60), "")
	expects(t, "a job takes two", r.tell("jm", ask("a", 1, 2)), "start tm-3")
	expects(t, "four are free again", r.comes("tm-3")+r.until(60), "")
	r.tell("jm", ask("b", 1, 5))
	expects(t, "who waits comes first", r.until(5), "1: start tm-4")
	expects(t, "there are no more", r.comes("tm-4")+r.until(60), "")
	r.tell("jm", released("b"))
	expects(t, "as many end as are not needed", r.until(60), "10: stop tm-4")
	r.obeyed("tm-4", nil)
	expects(t, "four are free, and one that ends leaves two", r.goes("tm-4")+r.until(100), "")
}

func TestNobodyMakesWayWhileATaskManagerIsOnItsWay(t *testing.T) {
	r := newTroop(0, 1)
	r.slots.settle = 5 * time.Second
	r.alive["t1"], r.alive["t2"] = 2, 2
	r.until(5)
	r.tell("jm", ask("a", 1, 2))
	r.tell("jm", placed("b", 1, group("bills")))
	expects(t, "it is started", r.until(25), "1: start tm-1")
	r.until(25)
	r.comes("tm-1")
	r.until(3)
	if strings.Contains(r.table, "rebalance") || !strings.Contains(r.table, "grant b [tm-1]") {
		t.Error(r.table)
	}
}
