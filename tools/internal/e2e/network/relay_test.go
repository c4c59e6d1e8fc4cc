package network_test

import (
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// end is one of a connection in memory.
type end struct {
	*io.PipeReader
	*io.PipeWriter
}

func (e end) CloseWrite() error { return e.PipeWriter.Close() }
func (e end) Close() error      { return errors.Join(e.PipeReader.Close(), e.PipeWriter.Close()) }

// party is at the far end of a connection with the relay.
type party struct {
	end
	heard chan string // and "." when the stream ends
}

func newParty() (*party, end) {
	in, toParty := io.Pipe()
	fromParty, out := io.Pipe()
	p := &party{end: end{in, out}, heard: make(chan string, 1<<12)}
	go func() { // ends with the connection
		for buffer := make([]byte, 1<<16); ; {
			size, err := p.Read(buffer)
			if err != nil {
				p.heard <- "."
				return
			}
			p.heard <- string(buffer[:size])
		}
	}()
	return p, end{fromParty, toParty}
}

func (p *party) say(text string) { _, _ = io.WriteString(p, text) } // what counts is what is heard

// hears fails the test unless that is all that has come since it was last asked.
func (p *party) hears(t *testing.T, want string) {
	t.Helper()
	synctest.Wait()
	var got strings.Builder
	for len(p.heard) > 0 {
		got.WriteString(<-p.heard)
	}
	if got.String() != want {
		t.Errorf("%d bytes came, %.20q; want %d, %.20q", got.Len(), got.String(), len(want), want)
	}
}

// call is one of alice to bob.
type call struct {
	alice, bob *party
	dialed     bool
	over       chan error
}

var (
	toBob   = network.Direction{From: alice, To: bob}
	toAlice = network.Direction{From: bob, To: alice}
	cut     = network.Fault{Cut: true}
	whole   = network.Fault{}
)

func relay(t *testing.T, faults *network.Faults, to netip.Addr) *call {
	c := &call{over: make(chan error, 1)}
	var caller, called end
	c.alice, caller = newParty()
	c.bob, called = newParty()
	t.Cleanup(func() { _ = called.Close() }) // it may never have been dialed
	go func() {
		c.over <- faults.Relay(t.Context(), network.Direction{From: alice, To: to}, caller, func() (network.Stream, error) {
			c.dialed = true
			return called, nil
		})
	}()
	synctest.Wait()
	return c
}

func TestACutHoldsBackWhatGoesItsWayAndLosesNoneOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := network.NewFaults()
		c := relay(t, faults, bob)
		c.alice.say("before")
		c.bob.hears(t, "before")
		faults.Set(toBob, cut)
		c.alice.say("one ")
		c.alice.say("two")
		c.bob.say("back")
		faults.Set(toAlice, whole) // a change elsewhere mends nothing
		<-time.After(time.Hour)
		c.bob.hears(t, "")
		c.alice.hears(t, "back")
		faults.Set(toBob, whole)
		c.bob.hears(t, "one two")
		if there, back := faults.Stopped(toBob), faults.Stopped(toAlice); there == 0 || back != 0 {
			t.Errorf("%d and %d pieces are counted as held back", there, back)
		}
	})
}

func TestWhoSendsMuchIntoACutHasToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := network.NewFaults()
		c := relay(t, faults, bob)
		faults.Set(toBob, cut)
		much, sent := strings.Repeat("0123456", 1<<20), false
		go func() { c.alice.say(much); sent = true }()
		c.bob.hears(t, "")
		if sent {
			t.Error("all was taken")
		}
		faults.Set(toBob, whole)
		c.bob.hears(t, much)
	})
}

func TestNobodyLearnsThroughACutThatTheOtherIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := network.NewFaults()
		c := relay(t, faults, bob)
		faults.Set(toBob, cut)
		c.alice.say("last")
		_ = c.alice.Close() // a pipe closes without an error
		c.bob.say("in vain")
		c.bob.hears(t, "")
		faults.Set(toBob, whole)
		c.bob.hears(t, "last.")
		if err := <-c.over; err != nil {
			t.Error(err)
		}
	})
}

func TestACallWaitsForACutOfEitherWay(t *testing.T) {
	for _, d := range []network.Direction{toBob, toAlice} {
		synctest.Test(t, func(t *testing.T) {
			faults := network.NewFaults()
			faults.Set(d, cut)
			c := relay(t, faults, bob)
			c.alice.hears(t, "")
			if c.dialed {
				t.Errorf("it came through a cut of %v", d)
			}
			faults.Set(d, whole)
			c.alice.say("hello")
			c.bob.hears(t, "hello")
		})
	}
}

func TestTheDelaysOfASlowStreamDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 70 * time.Millisecond
		faults := network.NewFaults()
		c := relay(t, faults, bob)
		faults.Set(toBob, network.Fault{Delay: delay})
		for _, word := range []string{"one ", "two ", "three"} {
			c.alice.say(word)
		}
		<-time.After(delay - 1)
		c.bob.hears(t, "")
		<-time.After(1)
		c.bob.hears(t, "one two three")
	})
}

func TestAHostIsNeverCutOffFromItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := network.NewFaults()
		faults.Set(network.Direction{From: alice, To: alice}, cut)
		c := relay(t, faults, alice)
		go c.alice.say("hello")
		c.bob.hears(t, "hello")
	})
}

func TestACallThatIsRefusedEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		p, caller := newParty()
		err := network.NewFaults().Relay(t.Context(), toBob, caller, func() (network.Stream, error) { return nil, refused })
		if !errors.Is(err, refused) {
			t.Errorf("it ended with %v", err)
		}
		p.hears(t, ".")
	})
}
