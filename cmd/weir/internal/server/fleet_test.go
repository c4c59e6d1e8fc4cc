package server

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/config"
)

func TestProcessesOfADriverShareTheirHost(t *testing.T) {
	w := &Resources{}
	w.Config.Member = config.Membership{Offers: functions.Resources{Memory: 1 << 30}, Fleet: config.Fleet{Driver: config.DriverProcess, Max: 4}}
	fleet, err := openFleet(w, "host-1:6123")
	want := functions.Resources{Cores: w.Config.Member.Offered(1).Share(4).Cores, Memory: 1 << 30}
	if err != nil || fleet.Resources != want || want.Cores == 0 {
		t.Errorf("each has %s, want %s; error %v", fleet.Resources, want, err)
	}
}
