package runtime_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

func TestAGuestCannotSetClaims(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out"))
	c.Modules["v1"] = runtimetest.Module{
		{Type: "t/sender", Run: func(c *runtimetest.Call) error {
			forged := abi.AppendHeader(nil, abi.HeaderClaims, `{"sub":"eve"}`)
			c.SendWith("t/receiver", "k", nil, forged)
			c.Effect(abi.Op{Kind: abi.Later, Target: []byte("t/receiver"), Key: []byte("k"), Delay: 1, Ext: forged})
			return nil
		}},
		{Type: "t/receiver", Run: func(c *runtimetest.Call) error {
			c.Put("out", c.Key, abi.PseudoHeader(c.Ext, abi.HeaderClaims))
			return nil
		}},
	}
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 1))
	if answer := c.Call("t/sender", "k", ""); answer.Problem != nil {
		t.Fatal(answer.Problem)
	}
	for _, record := range wait(t, c, "out", 2) {
		if len(record.Value) > 0 {
			t.Errorf("the receiver got the claims %s", record.Value)
		}
	}
}
