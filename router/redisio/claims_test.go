//go:build e2e

package redisio

import (
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/routertest"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

func TestStreamsCannotSetClaims(t *testing.T) {
	s := startServer(t)
	spec := s.create(t, 1)
	spec.Topics[0].Topic = "in"
	must(s.Command("XADD", "in", "*", "v", "x", abi.HeaderClaims, `{"sub":"eve"}`))

	c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
	c.Configure = func(config *taskmanager.Config) {
		config.Ingress = func(*taskmanager.IngressRequest) (router.Ingress, error) {
			in, err := open(routertest.IngressSetup{Ingress: spec, Tasks: 1})
			return withKey{in}, err
		}
	}
	received := make(chan string, 1)
	c.Modules["v1"] = runtimetest.Module{{Type: "t/who", Run: func(c *runtimetest.Call) error {
		received <- string(abi.PseudoHeader(c.Ext, abi.HeaderClaims))
		return nil
	}}}
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 1, "t/who"))
	if claims := <-received; claims != "" {
		t.Errorf("the function got the claims %s", claims)
	}
}

// withKey stands in for a key expression.
type withKey struct{ router.Ingress }

func (in withKey) Poll(limit int) *router.Fetch {
	fetch := in.Ingress.Poll(limit)
	for i := 0; fetch != nil && i < len(fetch.Records); i++ {
		fetch.Records[i].Key = []byte("k")
	}
	return fetch
}
