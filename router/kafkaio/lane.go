package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

const (
	// transactTries limits the attempts at one outbox, with the producer reinitialised after each.
	// Every attempt ends in a definite response, so repeated failure is a fault and not an outage.
	transactTries = 8
	// unknownTries is how often a topic may be unknown before its records count as refused. With
	// backoff that is about 30 s, ample for a restarted broker to load its metadata.
	unknownTries = 40
	// slowestBytes is a recovering lane's assumed minimum bytes per second, as all recover at once.
	slowestBytes = 64 << 10
	// maxTxnTimeout is the broker's default of transaction.max.timeout.ms.
	maxTxnTimeout = 15 * time.Minute
)

// hand is one of a lane's transactional producers. After a coordinator acknowledges a commit, it
// blocks that transactional ID until it has written the control records to the partitions. So a
// lane alternates between two hands. At most one has an undecided transaction, and the lane reads
// its marker only when neither has one open.
type hand struct {
	number  int    // index in Lane.hands
	id      string // the transactional ID
	who     recordbatch.Producer
	open    bool      // the broker may have an open transaction of this producer
	echo    bool      // a duplicate EndTxn may be in flight, and would commit the next transaction (version 1)
	began   time.Time // start of the open transaction
	telling chan bool // the result of watch; nil if none is running
}

// maxHands is 2. If completing a commit outlasts a whole transaction, the broker is the bottleneck.
const maxHands = 2

// Lane implements router.Lane.
type Lane struct {
	idleClient

	e        *Egress
	id       string
	implicit bool               // the broker adds partitions to transactions itself (transaction version 2)
	endings  endings            // EndTxn requests sent
	hands    []*hand            // only one on the embedded broker, where recovery counts records by producer ID
	*hand                       // the current one
	expired  bool               // an ID was taken without proof that the lane still held it, so the marker must be read
	wary     int                // how many more commits to watch
	ended    time.Time          // when the last transaction ended
	targets  map[string]*target // every topic that the lane has written to
	pool     sync.Pool          // of *recordbatch.Builder
	staged   []*outPart         // partitions of the current outbox, in order of first use
	head     uint64             // the outbox fully written to the open transaction; 0 if none
	markers  *markerLog
	patience time.Duration                    // while recovering: the time allowed for writing an outbox
	base     []byte                           // embedded, while recovering: the manifest's cookie
	owed     []router.Pending                 // while recovering: the manifest's outboxes
	done     uint64                           // the last outbox known to be published
	there    map[uint64]map[partitionKey]bool // embedded: the partitions of torn outboxes that are committed
	ends     map[partitionKey]int64           // embedded: offsets after everything published
	library  libraryWriter                    // with EgressConfig.Library: the first hand's producer

	mu     sync.Mutex // guards cookie, which is read while an outbox is published
	cookie []byte
}

// Lane implements router.Egress.
func (e *Egress) Lane(id string) (router.Lane, error) {
	if id == "" {
		return nil, errors.New("open lane: the ID is empty")
	}
	if e.cfg.moved != 0 {
		id += fmt.Sprintf("-m%d", e.cfg.moved)
	}
	if e.cfg.DeadLettersOnly {
		return &fallbackLane{Lane: newLane(e, id)}, nil
	}
	return newLane(e, id), nil
}

// Adopt implements router.Egress. A producer keeps the timeout that it was initialised with.
func (e *Egress) Adopt(lane router.Lane) bool {
	if f, ok := lane.(*fallbackLane); ok && f.plain == nil {
		lane = f.Lane
	}
	l, ours := lane.(*Lane)
	if !ours || l.e.cfg.TxnTimeout != e.cfg.TxnTimeout || l.e.cfg.Prefix != e.cfg.Prefix || l.e.cfg.moved != e.cfg.moved || e.cluster.Match(l.e.ClusterID()) != nil {
		return false
	}
	if e.cfg.Embedded { // repairing a torn commit needs each topic's end offsets from the lane's recovery
		if e.cfg.AnyTopic {
			return false
		}
		for name := range e.declared {
			if _, known := l.ends[partitionKey{name, 0}]; !known {
				return false
			}
		}
	}
	e.want(e.markerTopic())
	l.library.close() // it has the old egress's codec and limits
	l.e, l.markers.e = e, e
	return true
}

func newLane(e *Egress, id string) *Lane {
	l := &Lane{e: e, id: id, markers: &markerLog{e: e, lane: id, partitions: markerPartitions}, targets: map[string]*target{}}
	// The first hand uses the lane's ID, as a lane with only one hand does.
	for n, name := range []string{id, id + ".other"} {
		if n == 0 || !e.cfg.Embedded {
			l.hands = append(l.hands, &hand{number: n, id: name, who: recordbatch.NoProducer})
		}
	}
	l.hand = l.hands[0]
	return l
}

func (l *Lane) change() { l.hand = l.hands[(l.hand.number+1)%len(l.hands)] }

// Recover implements router.Lane.
func (l *Lane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	defer l.use()()
	defer l.e.delays.clear(l)
	if string(cookie) == noMarkerCookie {
		known, cookie = false, nil
	}
	if err := l.recover(ctx, known, last, cookie, pending); err != nil {
		return fmt.Errorf("recover lane %s: %w", l.id, sizeError(kconn.AuthError(err)))
	}
	return nil
}

func (l *Lane) recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	if err := l.connect(ctx, known); err != nil {
		return err
	}
	grown := l.markers.open(&l.idleClient, cookie)
	if err := l.markers.checkTopic(cookie); err != nil {
		return err
	}
	unused := !known && !l.e.cfg.Embedded
	l.patience = patienceFor(pending)
	for range l.hands {
		if err := l.initialise(ctx, recordbatch.NoProducer); err != nil {
			return err
		}
		unused = unused && l.who.Epoch == 0 // the broker did not know the transactional ID
		l.change()
	}
	if err := l.sweep(ctx, pending); err != nil {
		return err
	}
	if err := l.handOver(ctx); err != nil {
		return err
	}
	marker, found, err := l.markers.last(ctx, unused)
	if err == nil && known && !l.e.cfg.Embedded && (!found || grown) {
		marker, found, err = l.markers.former(ctx, marker, found)
	}
	switch {
	case err != nil:
		return err
	case found && marker > last:
		return fmt.Errorf("%w: the marker is %d but the checkpoint is %d", router.ErrMarker, marker, last)
	case !found && known && (!l.e.cfg.Embedded || len(cookie) == 0): // an embedded cookie can replace the marker
		return fmt.Errorf("%w: checkpoint %d lists the lane but its marker is missing", router.ErrMarker, last)
	}
	l.done, l.base, l.owed, l.expired = marker, cookie, pending, false
	if err := l.mend(ctx, cookie, pending); err != nil {
		return err
	}
	if !found {
		if err := l.publish(ctx, 0, nil); err != nil {
			return fmt.Errorf("write the first marker: %w", err)
		}
	}
	for _, p := range pending {
		if found && p.Number <= marker && !l.torn(p.Number) {
			continue
		}
		if err := l.publish(ctx, p.Number, p.Outbox); err != nil {
			return err
		}
	}
	l.base, l.owed, l.there = nil, nil, nil
	if l.timeout() > l.e.cfg.TxnTimeout {
		l.patience = 0
		for range l.hands {
			if err := l.initialise(ctx, l.who); err != nil {
				return err
			}
			l.change()
		}
	}
	return l.remember(ctx)
}

// patienceFor returns the transaction timeout that the largest outbox needs at slowestBytes per
// second. Without it, an outbox that timed out once would time out in every attempt.
func patienceFor(pending []router.Pending) time.Duration {
	largest := 0
	for _, p := range pending {
		size := 0
		for _, chunk := range p.Outbox {
			size += len(chunk)
		}
		largest = max(largest, size)
	}
	return min(time.Duration(largest/slowestBytes)*time.Second, maxTxnTimeout)
}

// Cookie implements router.Lane. It may be called while Publish runs.
func (l *Lane) Cookie() []byte {
	if !l.e.cfg.Embedded {
		return l.markers.cookie()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cookie
}

// Publish implements router.Lane. The commit is durable when it returns. Consumers may see it a few
// milliseconds later, once the coordinator has written the control records.
func (l *Lane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	defer l.use()()
	if l.cl == nil {
		panic("kafkaio: Publish before Recover of lane " + l.id)
	}
	return sizeError(kconn.AuthError(l.publish(ctx, number, outbox)))
}

// sizeError adds router.ErrTooLarge to the error of a record that was refused for its size.
func sizeError(err error) error {
	if errors.Is(err, router.ErrRefused) && tooLarge(err) {
		return fmt.Errorf("%w: %w", router.ErrTooLarge, err)
	}
	return err
}

// Prepare implements router.Lane. It does nothing on the embedded broker, where crash repair only
// accounts for committed outboxes, or with Library, where an abort needs a recovery.
func (l *Lane) Prepare(ctx context.Context, number uint64, outbox [][]byte) {
	if l.e.cfg.Embedded || l.e.cfg.Library {
		return
	}
	defer l.use()()
	defer l.e.delays.clear(l)
	l.head = 0
	l.markers.begin()
	if err := l.write(ctx, number, outbox); err != nil {
		l.e.cfg.Log.Debug("cannot prepare outbox", "lane", l.id, "number", number, "err", err)
		return
	}
	l.head = number
}

// Discard implements router.Lane.
func (l *Lane) Discard(ctx context.Context) {
	defer l.e.delays.clear(l)
	l.head = 0
	if l.open {
		defer l.use()()
		// After an error the transaction stays open, and Publish handles it.
		_ = l.giveUp(ctx)
	}
}

// Close implements router.Lane.
func (l *Lane) Close() error {
	l.library.close()
	l.closeClient()
	l.allTold()
	return nil
}

// connect gives the lane its own client, so that lanes do not block each other, and matches its
// protocol versions to the transaction version. known means that the lane has written a marker.
func (l *Lane) connect(ctx context.Context, known bool) error {
	if err := l.e.ensureMarkers(ctx, known); err != nil {
		return err
	}
	var err error
	if l.implicit, err = l.e.implicit(ctx); err != nil {
		return err
	}
	// Nothing else refreshes this client's metadata, and a broker may return at a new address.
	opts := append(l.e.opts[:len(l.e.opts):len(l.e.opts)], kgo.MetadataMaxAge(router.DiscoveryInterval))
	if !l.implicit {
		// Newer requests imply transaction version 2, whatever the cluster has finalized.
		v := kversion.Stable()
		v.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
		v.SetMaxKeyVersion(kmsg.AddPartitionsToTxn.Int16(), 3)
		v.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
		opts = append(opts, kgo.MaxVersions(v))
	}
	if err := l.Close(); err != nil {
		return err
	}
	cl, err := kgo.NewClient(append(opts, kgo.WithHooks(&l.endings))...)
	if err != nil {
		return err
	}
	l.start(cl)
	return nil
}

// implicit reports whether the cluster uses transaction version 2.
func (e *Egress) implicit(ctx context.Context) (bool, error) {
	for n := 1; ; n++ {
		resp, err := kconn.Request[*kmsg.ApiVersionsResponse](ctx, e.cl, kmsg.NewPtrApiVersionsRequest())
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			for _, f := range resp.FinalizedFeatures {
				if f.Name == "transaction.version" {
					return f.MaxVersionLevel >= 2, nil
				}
			}
			return false, nil
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return false, fmt.Errorf("read the transaction version: %w", err)
		}
	}
}

// publish commits one outbox and its marker. After a failure it reads the marker, and writes the
// outbox again only if it is not committed.
func (l *Lane) publish(ctx context.Context, number uint64, outbox [][]byte) error {
	defer l.e.delays.clear(l)
	transact := l.transact
	if l.e.cfg.Library {
		transact, l.library.caution = l.transactByLibrary, caution{}
	}
	l.markers.begin()
	var refusal refusalClock
	for try, published := 1, false; !published; try++ {
		err := transact(ctx, number, outbox)
		if err == nil {
			break
		}
		err = publishError(l.id, number, err)
		l.e.delays.set(l, err)
		var split *splitError
		var wait time.Duration
		switch isRefused := errors.Is(err, router.ErrRefused); {
		case fenced(err) && time.Since(l.began) > l.timeout():
			return fmt.Errorf("%w; another process has taken over the job, or the transaction exceeded its timeout of %v: "+
				"raise transactionTimeout in the egress's deliverySemantic", err, l.timeout())
		case ctx.Err() != nil, fenced(err), kconn.IsAuth(err) && !isRefused, errors.Is(err, router.ErrOutbox), errors.Is(err, kgo.ErrClientClosed):
			return err
		case errors.As(err, &split): // the limit halves each time, so this ends
			l.targets[split.topic].split, try = split.limit, 0
		case isRefused && l.e.denied(l.e.markerTopic()) == nil && refusal.tolerates(err, l.e.refusalGrace):
			wait, try, l.library.caution = max(kconn.MaxBackoff, time.Since(refusal.first)/4), 0, caution{}
		case isRefused: // abort, so that the transaction does not block consumers
			return errors.Join(err, l.giveUp(ctx))
		case try >= transactTries+len(l.library.dated): // each such topic has cost a try
			return err
		}
		l.e.cfg.Log.Warn("cannot publish outbox; reading its marker and retrying", "lane", l.id, "number", number, "err", err)
		if published, err = l.again(ctx, number, outbox); err == nil && wait > 0 && !backoff.Sleep(ctx, wait) {
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("publish outbox %d of lane %s again: %w", number, l.id, err)
		}
	}
	l.settle(number)
	return nil
}

// publishError adds the outbox and the lane to err.
func publishError(lane string, number uint64, err error) error {
	if record := (*router.Refused)(nil); errors.As(err, &record) {
		record.Number = number
	}
	return fmt.Errorf("publish outbox %d of lane %s: %w", number, lane, err)
}

// again reinitialises both producers, which aborts open transactions and waits for commits to
// complete. It then reports whether the outbox is already published.
func (l *Lane) again(ctx context.Context, number uint64, outbox [][]byte) (bool, error) {
	for range l.hands {
		if err := l.renew(ctx); err != nil {
			return false, err
		}
		l.change()
	}
	baked, owed := l.base, l.owed
	if owed == nil {
		baked, owed = l.Cookie(), []router.Pending{{Number: number, Outbox: outbox}}
	}
	if err := l.sweep(ctx, owed); err != nil {
		return false, err
	}
	if err := l.handOver(ctx); err != nil {
		return false, err
	}
	marker, found, err := l.markers.last(ctx, false)
	switch {
	case err != nil:
		return false, err
	case found && marker > number:
		return false, fmt.Errorf("%w: marker is %d", router.ErrMarker, marker)
	}
	l.expired = false
	if err := l.mend(ctx, baked, owed); err != nil {
		return false, err
	}
	return found && marker == number && !l.torn(number), nil
}

// renew bumps the hand's epoch. It sends its current ID and epoch, so a lane that was taken over is
// fenced instead of fencing its successor.
func (l *Lane) renew(ctx context.Context) error {
	err := l.giveUp(ctx)
	if errors.Is(err, kerr.InvalidProducerIDMapping) { // the transactional ID has expired
		return l.initialise(ctx, recordbatch.NoProducer)
	}
	return err
}

func (l *Lane) settle(number uint64) {
	l.done = number
	l.markers.committed(number)
	if l.owed == nil { // during recovery, the cookie is needed only at the end
		l.bake()
	}
	for _, p := range l.staged {
		l.recycle(p)
	}
	l.staged = l.staged[:0]
}

// fenced reports whether another producer has the transactional ID, or the transaction timed out.
// Either ends the attempt, and recovery reads the marker to find the outcome.
func fenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
}

// timeout returns the transaction timeout.
func (l *Lane) timeout() time.Duration { return max(l.e.cfg.TxnTimeout, l.patience) }
