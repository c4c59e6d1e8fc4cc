package integration_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestATombstoneStaysOneThroughRetriesAndTheDeadLetterTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen, redriven [][]byte
		c := start(t, runtimetest.Module{{Type: "t/row", Run: func(c *runtimetest.Call) error {
			seen = append(seen, bytes.Clone(c.Ext))
			return errors.New("rejected")
		}}})
		c.Broker.Refuse = func(r *router.EgressRecord) error {
			for name, where := range router.Headers(r.Ext) {
				if string(name) == taskmanager.LetterWhere {
					redriven = append(redriven, taskmanager.AppendLetterSource(nil, string(where), r.Value))
				}
			}
			return nil
		}
		job := c.Job("job", "v1", 2, "t/row")
		job.Ingresses[0].Invalid.Tombstone, job.Modules[0].Retry.Attempts = functions.InvalidDeliver, 2
		c.Deploy(job)
		for i, value := range [][]byte{nil, {}} {
			c.Broker.Produce("in", "k", value)
			wait(t, c, "dead", i+1)
			retried := seen[2*i+1]
			if got := functions.Ext(retried, functions.TagTombstone) != nil; got != (value == nil) {
				t.Errorf("value %#v: tombstone is %v", value, got)
			}
			if !bytes.Equal(redriven[i], retried) {
				t.Errorf("value %#v: redriven with extensions %q, want %q", value, redriven[i], retried)
			}
		}
	})
}

func TestOutputHasTheTimestampThatTheFunctionSets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/at", Run: func(c *runtimetest.Call) error {
			at, err := strconv.ParseInt(string(c.Value), 10, 64)
			c.PutWith("out", c.Key, c.Value, functions.AppendExt(nil, functions.TagTimestamp, binary.LittleEndian.AppendUint64(nil, uint64(at))))
			return err
		}}})
		var times []int64
		c.Broker.Refuse = func(r *router.EgressRecord) error {
			if string(r.Topic) == "out" {
				times = append(times, r.Time)
			}
			return nil
		}
		c.Deploy(c.Job("job", "v1", 1))
		for _, at := range []string{"-1", "1700000000000000"} {
			if p := c.Call("t/at", "k", at).Problem; p == nil || !strings.Contains(p.Detail, "timestamp") {
				t.Errorf("timestamp %s: %v, want a failed invocation", at, p)
			}
		}
		c.Call("t/at", "k", "1234")
		c.Call("t/at", "k", "0")
		wait(t, c, "out", 2)
		if !slices.Equal(times, []int64{1234, 0}) {
			t.Errorf("timestamps %v, want 1234 and 0", times)
		}
	})
}
