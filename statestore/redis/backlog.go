package redis

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// pace is the shortest time between two rounds of writes: epochs of some milliseconds go to Redis together, and other
	// clients see them that much later.
	pace = 50 * time.Millisecond
	// backlogBytes is how much may be committed and not in Redis, before the task waits.
	backlogBytes = 64 << 20
	// lastLimit is how long an attempt that ends takes to write what is committed. Only other readers miss it: the next
	// attempt begins from the checkpoint.
	lastLimit = 2 * time.Second
)

// backlog is what was sealed and is not in Redis yet. The task adds, the worker commits, Run takes.
type backlog struct {
	committed chan struct{} // capacity 1
	ended     chan struct{} // closed when Run has

	mu     sync.Mutex    // guards what follows; a leaf
	epochs []epoch       // by seal
	bytes  int           // of those that are committed
	there  uint64        // the last seal that Redis has
	last   uint64        // the last checkpoint that was told of
	room   chan struct{} // closed, and made anew, when there is less
}

// epoch is what one Seal returned, or what was found to have expired.
type epoch struct {
	seal       uint64
	blocks     []statestore.Block
	committed  bool
	checkpoint uint64 // that has it
}

func newBacklog() *backlog {
	return &backlog{committed: make(chan struct{}, 1), ended: make(chan struct{}), room: make(chan struct{})}
}

func (l *backlog) add(seal uint64, blocks []statestore.Block) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochs = append(l.epochs, epoch{seal: seal, blocks: blocks})
}

// empty tells that Redis has all that was sealed.
func (l *backlog) empty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.epochs) == 0
}

// commit notes the checkpoint of everything up to a seal; 0 is the same as before.
func (l *backlog) commit(seal, checkpoint uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = max(l.last, checkpoint)
	for i := range l.epochs {
		e := &l.epochs[i]
		if !e.committed && e.seal <= seal {
			e.committed, e.checkpoint = true, l.last
			l.bytes += e.size()
		}
	}
	select {
	case l.committed <- struct{}{}:
	default: // Run will look
	}
}

func (e *epoch) size() (n int) {
	for _, block := range e.blocks {
		n += len(block.Bytes)
	}
	return n
}

// written is the last seal that Redis has, with all before it.
func (l *backlog) written() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.there
}

// take is everything that is committed; it stays until done.
func (l *backlog) take() []epoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for n < len(l.epochs) && l.epochs[n].committed {
		n++
	}
	return slices.Clone(l.epochs[:n])
}

// done forgets epochs that Redis has.
func (l *backlog) done(epochs []epoch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range epochs {
		l.bytes -= epochs[i].size()
	}
	l.there = epochs[len(epochs)-1].seal
	l.epochs = slices.Delete(l.epochs, 0, len(epochs))
	close(l.room)
	l.room = make(chan struct{})
}

// await returns when at most limit bytes are committed and not in Redis, or nothing will change that.
func (l *backlog) await(limit int64) {
	for {
		l.mu.Lock()
		full, room := int64(l.bytes) > limit, l.room
		l.mu.Unlock()
		if !full {
			return
		}
		select {
		case <-room:
		case <-l.ended:
			return
		}
	}
}

// Run writes to Redis what is committed, until ctx ends.
func (b *Backend) Run(ctx context.Context) error {
	defer close(b.backlog.ended)
	rest := time.NewTimer(0)
	defer rest.Stop()
	for {
		select {
		case <-ctx.Done():
			return b.writeLast(ctx)
		case <-rest.C:
		}
		select {
		case <-ctx.Done():
			return b.writeLast(ctx)
		case <-b.backlog.committed:
		}
		if err := b.writeCommitted(context.WithoutCancel(ctx)); err != nil {
			return err
		}
		rest.Reset(pace)
	}
}

// writeLast writes what is still committed when the attempt ends. That it fails changes nothing for the next one.
func (b *Backend) writeLast(ctx context.Context) error {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), lastLimit)
	defer stop()
	if err := b.writeCommitted(ctx); err != nil {
		b.store.config.Log.Info("the attempt's last changes were checkpointed but not written to redis", "err", err)
	}
	return nil
}

// writeCommitted brings Redis to the last checkpoint. Each key group is written once, however many epochs there are.
func (b *Backend) writeCommitted(ctx context.Context) error {
	epochs := b.backlog.take()
	if len(epochs) == 0 {
		return nil
	}
	blocks := map[functions.KeyGroup][][]byte{}
	for _, e := range epochs {
		for _, block := range e.blocks {
			blocks[block.Group] = append(blocks[block.Group], block.Bytes)
		}
	}
	w := b.store.writes()
	for _, group := range slices.Sorted(maps.Keys(blocks)) {
		if err := b.writeGroup(ctx, w, group, blocks[group], epochs[len(epochs)-1].checkpoint); err != nil {
			return err
		}
	}
	if err := w.flush(ctx); err != nil {
		return err
	}
	b.backlog.done(epochs)
	return nil
}

func (b *Backend) writeGroup(ctx context.Context, w *writes, group functions.KeyGroup, blocks [][]byte, checkpoint uint64) error {
	g, err := b.group(group)
	if err != nil {
		return err
	}
	block := blocks[0]
	if len(blocks) > 1 {
		if block, err = statestore.Merge(blocks...); err != nil {
			return err
		}
	}
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		if w.full() { // and this one follows
			if err := w.write(ctx, g, 0); err != nil {
				return err
			}
		}
		w.add(&e)
	}
	return w.write(ctx, g, checkpoint)
}
