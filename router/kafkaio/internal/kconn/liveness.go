package kconn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	// overdueAfter is how long a dial, read or write may block before the cluster is asked about
	// the broker. Being overdue alone never closes a connection.
	overdueAfter = 500 * time.Millisecond
	// membershipInterval is the time between Metadata requests while a connection is overdue.
	membershipInterval = 250 * time.Millisecond
	// pingGrace is how long an address that the cluster does not list has to answer a ping.
	pingGrace = 250 * time.Millisecond
	// pingTimeout bounds one ping.
	pingTimeout = 5 * time.Second
)

var errEvicted = errors.New("the broker does not respond and the cluster no longer lists it")

// errExpiredBeforeDial says nothing about the broker: franz-go redials with an expired context
// if a request times out while it waits for a quota.
var errExpiredBeforeDial = errors.New("the request expired before it was sent")

// liveness makes a frozen broker look like a crashed one, which every client already handles.
//
// A stopped process or a lost host closes no connections, so each request to it would wait for its
// full timeout, long after Kafka has moved the leaders and coordinators. Short timeouts would break
// slow and throttled brokers, so liveness follows the cluster's decision instead. While a
// connection is overdue, it polls the broker list. An overdue address that is not listed and does
// not answer a ping is evicted: its connections are closed, and dials fail until it answers again.
//
// It is both the dialer and a hook of its clients, and runs while any of them is open.
type liveness struct {
	next Dial

	mu        sync.Mutex // guards the fields below and all endpoints
	clients   []*kgo.Client
	members   []string                    // the last broker list
	endpoints map[string]*endpoint        // by address
	spawn     func(func(context.Context)) // starts a goroutine; only valid while there are clients
	stop      func()                      // cancels and joins those goroutines
}

// endpoint is the state of one broker or bootstrap address.
type endpoint struct {
	conns    map[*timedConn]struct{}
	evicted  bool
	pinging  bool
	answered time.Time // when a ping last succeeded
}

func newLiveness(next Dial) *liveness {
	return &liveness{next: next, endpoints: map[string]*endpoint{}}
}

// OnNewClient implements kgo.HookNewClient.
func (l *liveness) OnNewClient(cl *kgo.Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clients = append(l.clients, cl); len(l.clients) > 1 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l.spawn = func(f func(context.Context)) { running.Go(func() { f(ctx) }) }
	l.stop = func() { cancel(); running.Wait() }
	l.spawn(l.run)
}

// OnClientClosed implements kgo.HookClientClosed.
func (l *liveness) OnClientClosed(cl *kgo.Client) {
	l.mu.Lock()
	l.clients = slices.DeleteFunc(l.clients, func(c *kgo.Client) bool { return c == cl })
	last, stop := len(l.clients) == 0, l.stop
	l.mu.Unlock()
	if last {
		stop()
	}
}

// dial opens a monitored connection, unless the address is evicted.
func (l *liveness) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
		return nil, fmt.Errorf("%w: %w", errExpiredBeforeDial, context.DeadlineExceeded)
	}
	c, decided := l.register(address)
	if decided != nil { // the broker may have been back for a long time
		<-decided
		c, _ = l.register(address)
	}
	if c == nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errEvicted}
	}
	if err := c.open(ctx, l.next, network, address); err != nil {
		return nil, err
	}
	return c, nil
}

// register adds a connection that is not open yet. If the address is evicted, it returns the
// result of startPing instead. Pinging on demand means that a retired broker costs nothing.
func (l *liveness) register(address string) (*timedConn, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.endpoints[address]
	if e == nil {
		e = &endpoint{conns: map[*timedConn]struct{}{}}
		l.endpoints[address] = e
	}
	if e.evicted {
		return nil, l.startPing(address, e)
	}
	c := newTimedConn(func(c *timedConn) {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(e.conns, c)
	})
	e.conns[c] = struct{}{}
	return c, nil
}

// run asks the brokers in turn for the broker list while any connection is overdue. Requests
// overlap, because some of them go to the frozen broker.
func (l *liveness) run(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	var inFlight sync.Map // by index into brokers
	for turn, wait := 0, overdueAfter; backoff.Sleep(ctx, max(wait, membershipInterval)); {
		if wait = l.untilOverdue(); wait > 0 {
			continue
		}
		brokers := l.brokers()
		for range brokers {
			turn++
			n := turn % len(brokers)
			if _, busy := inFlight.LoadOrStore(n, true); !busy {
				requests.Go(func() {
					defer inFlight.Delete(n)
					l.checkMembership(ctx, brokers[n])
				})
				break
			}
		}
	}
}

// untilOverdue returns the shortest time after which a connection can be overdue.
func (l *liveness) untilOverdue() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := overdueAfter
	for _, e := range l.endpoints {
		wait = min(wait, e.untilOverdue())
	}
	return wait
}

func (e *endpoint) untilOverdue() time.Duration {
	wait := overdueAfter
	for c := range e.conns {
		wait = min(wait, c.untilOverdue())
	}
	return wait
}

// brokers returns the brokers to ask, or nil if there is only one and so no second opinion.
func (l *liveness) brokers() []*kgo.Broker {
	l.mu.Lock()
	clients := slices.Clone(l.clients)
	l.mu.Unlock()
	for _, cl := range clients {
		if brokers := cl.DiscoveredBrokers(); len(brokers) > 1 {
			return brokers
		}
		if seeds := cl.SeedBrokers(); len(seeds) > 1 {
			return seeds
		}
	}
	return nil
}

// checkMembership pings the addresses that have left the broker list, or are overdue and not in it.
// It sets no deadline, because an expired request can close the connection that it shares.
func (l *liveness) checkMembership(ctx context.Context, broker *kgo.Broker) {
	members, err := brokerAddresses(ctx, broker, 0)
	if err != nil || len(members) == 0 { // a starting broker lists none
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	left := slices.DeleteFunc(l.members, func(address string) bool { return slices.Contains(members, address) })
	if l.members = members; len(left) > 0 && len(l.clients) > 0 {
		l.spawn(l.retryOverdue)
	}
	for address, e := range l.endpoints {
		if slices.Contains(members, address) {
			e.answered = time.Time{}
			continue
		}
		// A bootstrap alias is never listed. If it is merely slow, its requests need time to finish.
		if slices.Contains(left, address) || e.untilOverdue() <= 0 && time.Since(e.answered) >= RequestTimeout {
			l.startPing(address, e)
		}
	}
}

// brokerAddresses returns the advertised addresses of the live brokers, as one broker knows them.
func brokerAddresses(ctx context.Context, broker *kgo.Broker, padding int) ([]string, error) {
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}} // nil would mean all topics
	if padding > 0 {
		req.UnknownTags.Set(paddingTag, make([]byte, padding))
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, b := range resp.Brokers {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	return addresses, nil
}

// startPing evicts or readmits an address in the background. It returns a channel that is closed
// within pingGrace, when that is decided, or nil if it starts no ping. The caller holds mu.
func (l *liveness) startPing(address string, e *endpoint) <-chan struct{} {
	if e.pinging || len(l.clients) == 0 {
		return nil
	}
	e.pinging = true
	silent, decided := make(chan bool, 1), make(chan struct{})
	l.spawn(func(ctx context.Context) { silent <- isSilent(ctx, l.next, address) })
	l.spawn(func(context.Context) {
		select {
		case s := <-silent:
			l.finishPing(e, s)
			close(decided)
		case <-time.After(pingGrace):
			l.evict(e)
			close(decided)
			l.finishPing(e, <-silent)
		}
	})
	return decided
}

func (l *liveness) evict(e *endpoint) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.evicted = true
	for c := range e.conns {
		c.abort()
	}
}

func (l *liveness) finishPing(e *endpoint, silent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.pinging, e.evicted = false, e.evicted && silent
	if silent {
		return
	}
	e.answered = time.Now()
	// Behind a load balancer, the ping may reach a healthy broker while older connections lead to
	// the frozen one.
	e.abortOverdue()
}

// retryOverdue closes the overdue connections to all brokers after one has left the cluster. A
// healthy leader holds a transactional write until the coordinator confirms it, and keeps waiting
// for a frozen one. Only a new request goes to the new coordinator.
func (l *liveness) retryOverdue(ctx context.Context) {
	if !backoff.Sleep(ctx, membershipInterval) { // lets all brokers learn of the change
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.endpoints {
		e.abortOverdue()
	}
}

func (e *endpoint) abortOverdue() {
	for c := range e.conns {
		if c.untilOverdue() <= 0 {
			c.abort()
		}
	}
}

// isSilent reports whether an ApiVersions request, which needs no credentials, times out. A quick
// failure does not count: clients see that themselves, with a more useful error.
func isSilent(ctx context.Context, dial Dial, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return ctx.Err() != nil || timedOut(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("weir-ping"))
	if _, err = conn.Write(formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return timedOut(err)
}
