package kafkaio

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// probeTimeout bounds how long Check waits for the metadata of an undeclared topic.
const probeTimeout = 5 * time.Second

var (
	validTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)
	// ownTopic matches Weir's marker and election topics under any prefix.
	ownTopic = regexp.MustCompile(`(` + markerTopic + `|weir-.+-jobmanager)$`)
)

// Check implements router.Egress. It accepts a record if the brokers have not yet reported its
// topic or the topic's limit, so that an outage causes no dead letters. With AnyTopic, the first
// record for an undeclared topic waits up to 5 seconds for metadata.
func (e *Egress) Check(r *router.EgressRecord) error {
	e.activity.use()
	var t *topic
	if known := e.topics.Load(); known != nil {
		t = known.of(r.Topic)
	}
	if t == nil || t.reserved {
		var err error
		if t, err = e.resolve(string(r.Topic)); err != nil {
			return err
		}
	}
	if r.Key == nil && t.compacted {
		return fmt.Errorf("%w: topic %s is compacted and requires one", router.ErrNoKey, r.Topic)
	}
	limit, size := t.maxBytes, recordbatch.HeaderSize+recordbatch.RecordBound(r)
	if t.guessed {
		limit = kconn.MaxRequestBytes
	}
	switch {
	case size <= limit:
		return nil
	case t.assumed:
		return fmt.Errorf("%w: it has up to %d bytes and the assumed limit of %s is %d; "+
			"grant DescribeConfigs on the topic so that Weir can read max.message.bytes", router.ErrTooLarge, size, r.Topic, limit)
	}
	return fmt.Errorf("%w: it has up to %d bytes and the limit of %s is %d", router.ErrTooLarge, size, r.Topic, limit)
}

// reserved reports whether AnyTopic excludes a topic because it belongs to Weir or Kafka.
func (e *Egress) reserved(name string) bool {
	if _, declared := e.declared[name]; declared || !e.cfg.AnyTopic {
		return false
	}
	return ownTopic.MatchString(name) || strings.HasPrefix(name, "__") || slices.Contains(e.cfg.Except, name)
}

// resolve returns the limits to apply to a topic that is not in the cached metadata.
func (e *Egress) resolve(name string) (*topic, error) {
	_, declared := e.declared[name]
	switch known := e.topics.Load(); {
	case e.reserved(name):
		return nil, fmt.Errorf("topic %s is reserved for Weir or Kafka; write to another topic", name)
	case known == nil && declared && (!e.cfg.AnyTopic || e.declared[name].Create > 0): // checked at deployment
		return &topic{maxBytes: defaultMaxBytes}, nil
	case known != nil && known.byName[name] != nil: // found since the caller's lookup
		return known.byName[name], nil
	case known != nil && known.unsure[name] != nil && !known.absent[name]:
		return &topic{guessed: true}, nil
	case !e.cfg.AnyTopic:
		return nil, fmt.Errorf("%w: %s", router.ErrUnknownTopic, name)
	case !validTopic.MatchString(name):
		return nil, fmt.Errorf("%w: %.250q is not a valid topic name", router.ErrUnknownTopic, name)
	}
	if err := e.probe(name); err != nil {
		return nil, err
	}
	return cmp.Or(e.known(name), &topic{guessed: true}), nil
}

// probes limits how often tasks wait for the metadata of undeclared topics.
type probes struct {
	mu     sync.Mutex       // held during a probe
	misses map[string]error // since reset; bounded because each entry takes a round trip
	reset  time.Time
	failed time.Time // of the last probe without a clear response
}

// probe adds a topic to the cached metadata if it exists. It returns an error only if a broker
// reports that the topic is missing or forbidden.
func (e *Egress) probe(name string) error {
	p := &e.probes
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.misses[name] != nil && time.Since(p.reset) < lookInterval || time.Since(p.failed) < router.DiscoveryInterval {
		return p.misses[name]
	}
	e.hold()
	defer e.release()
	ctx, cancel := context.WithTimeout(e.cl.Context(), probeTimeout)
	defer cancel()
	topics, err := kconn.Metadata(ctx, e.cl, []string{name})
	if err != nil || topics[name].Unsure() {
		p.failed = time.Now()
		return p.misses[name]
	}
	if time.Since(p.reset) >= lookInterval {
		p.misses, p.reset = map[string]error{}, time.Now()
	}
	switch err := topics[name].Err; {
	case kconn.IsAuth(err):
		p.misses[name] = fmt.Errorf("%w or may not be accessed: %s; check the topic's ACLs", router.ErrUnknownTopic, name)
	case err != nil:
		p.misses[name] = fmt.Errorf("%w: %s", router.ErrUnknownTopic, name)
	default:
		if e.want(name); e.look(ctx) != nil {
			p.failed = time.Now()
		}
	}
	return p.misses[name]
}
