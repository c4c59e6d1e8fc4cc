// Package tape is an ingress for tests, and the smallest example of one. It reads lists of values
// from a server that is simulated in memory.
package tape

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/internal/feed"
)

// Connector is all that a program needs to register.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{{
		Name: "weir.test/tape", Role: functions.IngressRole, Replayable: true, Doc: "Reads a tape.",
		Fields: []functions.Field{
			{Name: "address", Type: functions.HostField, Required: true, Doc: "The server's host:port."},
			{Name: "tracks", Type: functions.IntegerField, Default: "3", Doc: "The number of partitions."},
			{Name: "interval", Type: functions.DurationField, Default: "1ms", Doc: "The time between polls."},
		},
		Validate: func(s *functions.ConnectorSettings) (string, error) {
			if s.Int("tracks") < 1 {
				return "tracks", errors.New("must be at least 1")
			}
			return "", nil
		},
	}},
	OpenIngress: open,
}

var servers sync.Map // *Server by address

// Server holds the values of each track.
type Server struct {
	mu     sync.Mutex
	tracks map[int32][][]byte
}

// Serve replaces the server at an address with an empty one.
func Serve(address string) *Server {
	s := &Server{tracks: map[int32][][]byte{}}
	servers.Store(address, s)
	return s
}

// Append adds a value to a track.
func (s *Server) Append(track int32, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tracks[track] = append(s.tracks[track], value)
}

type ingress struct {
	server      *Server
	interval    time.Duration
	ready       chan struct{}
	bounded     bool // in a shadow
	start, next []router.Position
}

func open(_ connector.Env, r *router.IngressRequest) (router.Ingress, error) {
	s := r.Spec.Settings
	server, ok := servers.Load(s.Text("address"))
	if !ok {
		return nil, router.ErrTopicGone
	}
	in := &ingress{server: server.(*Server), interval: s.Duration("interval"), ready: make(chan struct{}, 1), bounded: r.Spec.Bounded != nil}
	for track := r.Task; track < s.Int("tracks"); track += r.Tasks {
		p := router.Position{Partition: router.Partition{Ingress: s.ID, Topic: s.ID, ID: int32(track)}}
		if i := slices.IndexFunc(r.Positions, func(stored router.Position) bool { return stored.Partition == p.Partition }); i >= 0 {
			p = r.Positions[i]
		}
		in.start, in.next = append(in.start, p), append(in.next, p)
	}
	return in, nil
}

func (in *ingress) Run(ctx context.Context) error {
	for backoff.Sleep(ctx, in.interval) {
		feed.Signal(in.ready)
	}
	return nil
}

func (in *ingress) Poll(limit int) *router.Fetch {
	in.server.mu.Lock()
	defer in.server.mu.Unlock()
	for i := range in.next {
		p := &in.next[i]
		values := in.server.tracks[p.ID]
		if in.bounded {
			values = values[:max(p.End, 0)]
		}
		f := &router.Fetch{Partition: p.Partition, HighWater: int64(len(values))}
		for ; p.Offset < f.HighWater && len(f.Records) < limit; p.Offset++ {
			f.Records = append(f.Records, router.Record{Value: values[p.Offset], Offset: p.Offset})
		}
		if f.Next = *p; len(f.Records) > 0 {
			return f
		}
	}
	return nil
}

func (in *ingress) Done() bool {
	return in.bounded && !slices.ContainsFunc(in.next, func(p router.Position) bool { return p.Offset < p.End })
}

func (in *ingress) Ready() <-chan struct{}               { return in.ready }
func (in *ingress) Positions() ([]router.Position, bool) { return slices.Clone(in.start), true }
func (in *ingress) Committed([]router.Position)          {}
