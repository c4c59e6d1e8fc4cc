package integration_test

import (
	"slices"
	"testing"
	"testing/synctest"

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

func TestARecordAndItsStepsCannotSetClaims(t *testing.T) {
	const forged = `{"sub":"eve"}`
	report := func(c *runtimetest.Call) error {
		c.Put("out", c.Key, append([]byte("claims="), abi.PseudoHeader(c.Ext, abi.HeaderClaims)...))
		return nil
	}
	step := func(c *runtimetest.Call) error {
		c.SendWith("", "k", nil, abi.AppendHeader(nil, abi.HeaderClaims, forged))
		return report(c)
	}
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/split", Step: true, Run: step}, {Type: "t/filter", Step: true, Run: step}, {Type: "t/count", Run: report}})
		c.Deploy(wordJob(t, c, ""))
		c.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte("k"), Value: []byte("v"), Headers: map[string]string{abi.HeaderClaims: forged}})
		c.Call("t/split", "k", "v")
		settlesOn(t, c, slices.Repeat([]string{"claims="}, 6)...)
	})
}
