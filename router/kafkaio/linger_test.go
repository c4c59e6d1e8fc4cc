package kafkaio

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// flooded returns a script in which leader 1 has instantly acknowledged that many records.
func flooded(t *testing.T, records int) *script {
	sc := scripted(t, 1, 2, 1)
	sc.send("first", slices.Repeat([]string{sc.key(0)}, records)...)
	sc.answer(sc.flights()[0], nil)
	return sc
}

func TestRecordsBehindAFloodLingerForItsLeaderAlone(t *testing.T) {
	sc := flooded(t, floodRecords)
	sc.send("second", sc.key(1), sc.key(2))
	p := sc.s.plan(sc.now.Add(time.Millisecond))
	sc.wantFlights(p.flights, "2:1=1@0/0")
	if want := floodLinger - time.Millisecond; p.wait != want {
		t.Errorf("waits for %v, want %v", p.wait, want)
	}
	flights := sc.s.plan(sc.now.Add(floodLinger)).flights
	sc.wantFlights(flights, "1:2=1@0/0")
}

func TestRecordsBehindATrickleLeaveAtOnce(t *testing.T) {
	sc := flooded(t, floodRecords-1)
	sc.send("second", sc.key(2))
	sc.wantFlights(sc.s.plan(sc.now).flights, "1:2=1@0/0")
}

func TestAFullBatchDoesNotLinger(t *testing.T) {
	sc := flooded(t, floodRecords)
	sc.s.e.cfg.Shared = true
	large := strings.Repeat("v", recordbatch.TargetSize*2/3)
	sc.send(large, sc.key(0), sc.key(2))
	sc.wantFlights(sc.s.plan(sc.now).flights, "")
	<-sc.s.wake
	sc.send(large, sc.key(2))
	if len(sc.s.wake) == 0 {
		t.Error("the sender sleeps on")
	}
	sc.wantFlights(sc.s.plan(sc.now).flights, "1:0=1@0/256 1:2=1@0/0")
}

func TestTheRecordsOfSeveralTasksLeaveTogether(t *testing.T) {
	sc := scripted(t, 1, 2, 1)
	sc.s.e.cfg.Shared = true
	for _, want := range []string{"1:0=1@0/0 1:2=1@0/0", "1:0=1@0/1 1:2=1@0/1"} {
		sc.send("of one", sc.key(0))
		if p := sc.s.plan(sc.now); len(p.flights) > 0 || p.wait != sharedLinger {
			t.Fatalf("%d requests, and a wait of %v", len(p.flights), p.wait)
		}
		sc.send("of another", sc.key(2))
		sc.wantFlights(sc.s.plan(sc.now.Add(sharedLinger/2)).flights, "")
		sc.now = sc.now.Add(sharedLinger)
		flights := sc.s.plan(sc.now).flights
		sc.wantFlights(flights, want)
		sc.answer(flights[0], nil)
	}
}
