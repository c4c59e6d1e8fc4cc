package resourcemanager

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func (r *troop) lists(instances ...Instance) {
	r.inventory = inventory{requested: r.now.Add(time.Millisecond), instances: map[string]Instance{}}
	for _, instance := range instances {
		r.inventory.instances[instance.Name] = instance
	}
}

// nextOrder is until without the time.
func (r *troop) nextOrder(seconds int) string {
	_, orders, _ := strings.Cut(r.until(seconds), ": ")
	return orders
}

func TestInventoryPendingOrphanIsAdoptedAndExplained(t *testing.T) {
	r := newTroop(0, 3)
	orphan := Instance{Name: "tm-3", Problem: "Unschedulable"}
	r.lists(orphan, Instance{Name: "other-1", Exited: true})
	expects(t, "a job asks", r.tell("jm", ask("a", 1, 2)), "")
	r.lists(orphan)
	expects(t, "the orphan covers the demand", r.until(590), "")
	r.explained(t, "TaskManagers are starting: 1 (tm-3: Unschedulable)")
	expects(t, "it never registers", r.nextOrder(20), "stop tm-3")
}

func TestInventoryExitedOrphanIsRemovedOnce(t *testing.T) {
	r := newTroop(0, 3)
	r.lists(Instance{Name: "tm-2", Exited: true})
	expects(t, "it is listed", r.nextOrder(5), "stop tm-2")
	r.obeyed("tm-2", nil)
	expects(t, "the listing is stale", r.until(200), "")
}

// startRollout returns a fleet that has stopped the first of two outdated TaskManagers.
func startRollout(t *testing.T) *troop {
	r := newTroop(2, 2)
	expects(t, "the minimum", r.nextOrder(10), "start tm-1, start tm-2")
	r.comes("tm-1")
	r.comes("tm-2")
	r.lists(Instance{Name: "tm-1", Outdated: true}, Instance{Name: "tm-2", Outdated: true})
	expects(t, "both are outdated", r.nextOrder(30), "stop tm-1")
	r.obeyed("tm-1", nil)
	expects(t, "the first drains", r.until(25), "")
	expects(t, "it has exited", r.goes("tm-1"), "start tm-1")
	return r
}

func TestInventoryRolloutReplacesOneAtATime(t *testing.T) {
	r := startRollout(t)
	expects(t, "the successor starts", r.until(25)+r.comes("tm-1"), "")
	expects(t, "the fleet is stable", r.until(30), "15: stop tm-2")
}

func TestInventoryRolloutHaltsWhileStartsFail(t *testing.T) {
	r := startRollout(t)
	for range 10 {
		r.obeyed("tm-1", errors.New("quota exceeded"))
		expects(t, "the successor fails", r.nextOrder(100), "start tm-1")
	}
}

// startSurge returns a fleet that has started the successor of a busy, outdated TaskManager.
func startSurge(t *testing.T) *troop {
	r := newTroop(0, 3)
	r.tell("jm", ask("a", 1, 2))
	expects(t, "a job waits", r.nextOrder(10), "start tm-1")
	r.comes("tm-1")
	r.lists(Instance{Name: "tm-1", Outdated: true})
	expects(t, "it is outdated", r.nextOrder(30), "start tm-2")
	return r
}

func TestInventoryRolloutStartsTheSuccessorFirst(t *testing.T) {
	r := startSurge(t)
	expects(t, "the successor registers", r.comes("tm-2")+r.nextOrder(30), "stop tm-1")
}

func TestInventoryRollbackRemovesThePendingSuccessor(t *testing.T) {
	r := startSurge(t)
	r.obeyed("tm-2", nil)
	r.lists(Instance{Name: "tm-1", Outdated: true}, Instance{Name: "tm-2", Problem: "ErrImagePull"})
	expects(t, "the image is missing", r.until(300), "")
	r.lists(Instance{Name: "tm-1"}, Instance{Name: "tm-2", Problem: "ErrImagePull", Outdated: true})
	expects(t, "the template is restored", r.until(300), "1: stop tm-2")
}

func TestInventoryTerminatingNamesDoNotLowerTheMaximum(t *testing.T) {
	r := newTroop(3, 3)
	r.lists(Instance{Name: "tm-1", Terminating: true}, Instance{Name: "tm-2", Terminating: true}, Instance{Name: "tm-4", Terminating: true})
	expects(t, "a node is lost", r.nextOrder(10), "start tm-3, start tm-5, start tm-6")
}

func TestFailingNamesAreTriedInTurn(t *testing.T) {
	r := newTroop(1, 3)
	for _, name := range []string{"tm-1", "tm-2", "tm-3", "tm-1", "tm-2"} {
		expects(t, "the previous start failed", r.nextOrder(100), "start "+name)
		r.obeyed(name, errors.New("the name is taken"))
	}
}

func TestInventorySlowStartLeavesTimeToRegister(t *testing.T) {
	r := newTroop(1, 1)
	expects(t, "the minimum", r.nextOrder(10), "start tm-1")
	r.obeyed("tm-1", nil)
	r.lists(Instance{Name: "tm-1", Problem: "ContainerCreating"})
	expects(t, "the image is pulled", r.until(40), "")
	r.lists(Instance{Name: "tm-1"})
	expects(t, "it runs but never registers", r.until(100), "31: stop tm-1")
}
