package resourcemanager

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestATaskManagerThatTheFleetStopsGetsNoReplacement(t *testing.T) {
	r := startSurge(t)
	expects(t, "the successor registers", r.comes("tm-2")+r.nextOrder(30), "stop tm-1")
	r.tell("jm", ask("b", 1, 2)) // takes the successor's slots
	expects(t, "it gets SIGTERM", r.tell("tm-1", &wire.Offer{Running: 2, Departing: true}), "")
	if got, known := r.prospects["tm-1"]; !known || got == roomIsComing {
		t.Error("it must wait")
	}
}

func TestADepartingTaskManagerDoesNotCountTowardsTheMinimum(t *testing.T) {
	r := newTroop(1, 2)
	expects(t, "the minimum", r.nextOrder(10), "start tm-1")
	r.comes("tm-1")
	expects(t, "it gets SIGTERM", r.tell("tm-1", &wire.Offer{Departing: true}), "start tm-2")
}
