package kafkaio

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// idleAfter is how long an ingress, an egress or a lane must be unused to count as idle.
const idleAfter = 5 * time.Second

// idleClient is a client that is closed while it is unused, and replaced by an equal one on demand.
// It only carries requests. Offsets, producer IDs, epochs and sequences belong to its owner, so to a
// broker a new client looks like a reconnection.
type idleClient struct {
	// cl and adm may be used between hold and release. They are never nil after start.
	cl  *kgo.Client
	adm *kadm.Client

	clientMu   sync.Mutex // guards the fields below, and writes of cl and adm
	state      clientState
	holders    int
	idleTimer  *time.Timer
	clientOpts []kgo.Opt
	seeds      []string // as configured
	brokers    []string // of the cluster, when the last client was closed
}

type clientState uint8

const (
	clientClosed clientState = iota
	clientOpen
	clientSuspended
)

// start takes over a new client.
func (c *idleClient) start(cl *kgo.Client) {
	c.clientMu.Lock()
	defer c.clientMu.Unlock()
	c.cl, c.adm, c.state = cl, kadm.NewClient(cl), clientOpen
	c.clientOpts, c.seeds = slices.Clip(cl.Opts()), cl.OptValue(kgo.SeedBrokers).([]string)
}

// hold keeps the client open until release. It does not connect.
func (c *idleClient) hold() {
	c.clientMu.Lock()
	defer c.clientMu.Unlock()
	c.holders++
	if c.state != clientSuspended {
		return
	}
	// An open client would survive the loss of its seeds, so this one must too.
	cl, err := kgo.NewClient(append(c.clientOpts, kgo.SeedBrokers(slices.Concat(c.seeds, c.brokers)...))...)
	if err != nil { // a broker has advertised an invalid address
		cl, err = kgo.NewClient(c.clientOpts...)
	}
	if err == nil { // these options have worked before
		c.cl, c.adm, c.state = cl, kadm.NewClient(cl), clientOpen
	}
}

// release suspends the client after idleAfter, unless it is held again.
func (c *idleClient) release() {
	c.clientMu.Lock()
	defer c.clientMu.Unlock()
	c.holders--
	switch {
	case c.holders > 0 || c.state != clientOpen:
	case c.idleTimer == nil:
		c.idleTimer = time.AfterFunc(idleAfter, c.suspend)
	default:
		c.idleTimer.Reset(idleAfter)
	}
}

// suspend closes the client until the next hold, unless it is held.
func (c *idleClient) suspend() {
	c.clientMu.Lock()
	cl, unused := c.cl, c.holders == 0 && c.state == clientOpen
	if unused {
		c.state = clientSuspended
		if known := knownBrokers(cl); len(known) > 0 {
			c.brokers = slices.DeleteFunc(known, func(address string) bool { return slices.Contains(c.seeds, address) })
		}
	}
	c.clientMu.Unlock()
	if unused {
		cl.Close()
	}
}

// closeClient closes the client even if it is held. Later requests fail with kgo.ErrClientClosed.
func (c *idleClient) closeClient() {
	c.clientMu.Lock()
	cl, open := c.cl, c.state == clientOpen
	c.state = clientClosed
	if c.idleTimer != nil {
		c.idleTimer.Stop()
	}
	c.clientMu.Unlock()
	if open {
		cl.Close()
	}
}

// knownBrokers returns the addresses that a client has discovered. It sends no request.
func knownBrokers(cl *kgo.Client) (addresses []string) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	cached, err := cl.RequestCachedMetadata(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}, 0)
	if err != nil {
		return nil
	}
	for _, b := range cached.Brokers {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	return addresses
}
