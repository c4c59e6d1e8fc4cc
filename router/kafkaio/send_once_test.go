package kafkaio

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
)

func (sc *script) sendOnce(keys ...string) {
	sc.s.once, sc.s.e.once = true, sc.s
	var b []byte
	for _, key := range keys {
		b = router.AppendEgress(b, &router.EgressRecord{Topic: []byte("out"), Key: []byte(key)})
	}
	sc.s.e.SendOnce(b, func(dropped int, cause error) {
		sc.told = append(sc.told, fmt.Sprint("dropped ", dropped))
		if errors.Is(cause, router.ErrAuth) {
			sc.told = append(sc.told, "denied")
		}
	})
}

func TestSendOnceRetriesOnlyIfNoDuplicateCanResult(t *testing.T) {
	const soon, late = time.Second, 2 * dedupWindow
	for name, c := range map[string]struct {
		failures []error
		pause    time.Duration
		next     string // the request after the failures; a batch of 1 is the next SendOnce
		dropped  int
	}{
		"lost response":              {[]error{io.EOF}, soon, "1:0=2@0/0", 0},
		"lost response, long outage": {[]error{io.EOF}, late, "1:0=1@1/0", 2},
		"never connected":            {[]error{&net.OpError{Op: "dial", Err: io.EOF}}, late, "1:0=2@0/0", 0},
		"producer expired":           {[]error{kerr.UnknownProducerID}, soon, "1:0=2@1/0", 0},
		"lost response, expired":     {[]error{io.EOF, kerr.UnknownProducerID}, soon, "1:0=1@1/0", 2},
		"timeout, sequence rejected": {[]error{kerr.RequestTimedOut, kerr.OutOfOrderSequenceNumber}, soon, "1:0=1@1/0", 2},
		"lost response, too large":   {[]error{io.EOF, kerr.MessageTooLarge}, soon, "1:0=1@1/0", 2},
	} {
		t.Run(name, func(t *testing.T) {
			sc := scripted(t, 1)
			sc.sendOnce("a", "b")
			flights := sc.flights()
			sc.sendOnce("c")
			for _, failure := range c.failures {
				if code, ok := errors.AsType[*kerr.Error](failure); ok {
					sc.answer(flights[0], code)
				} else {
					sc.s.settle(flights[0], nil, nil, failure)
				}
				sc.now = sc.now.Add(c.pause - time.Hour) // flights adds the hour
				flights = sc.flights()
			}
			sc.wantFlights(flights, c.next)
			for ; len(flights) > 0; flights = sc.flights() {
				sc.answer(flights[0], nil)
			}
			sc.wantTold(fmt.Sprint("dropped ", c.dropped), "dropped 0")
		})
	}
}

func TestSendOnceCountsExactlyTheUnacknowledgedRecords(t *testing.T) {
	sc := scripted(t, 1, 2)
	sc.sendOnce(sc.key(0), sc.key(0), sc.key(1))
	flights := sc.flights()
	sc.answer(flights[0], kerr.ClusterAuthorizationFailed)
	sc.wantTold()
	sc.answer(flights[1], nil)
	sc.sendOnce("a", "b", "c")
	sc.s.close()
	sc.sendOnce("d")
	sc.wantTold("dropped 2", "denied", "dropped 3", "dropped 1")
}
