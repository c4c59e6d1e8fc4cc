package membudget

import (
	"context"
	"fmt"
	"time"
)

const (
	// smallReservation is the size up to which the margins cover a reservation, so it is not measured.
	smallReservation = 1 << 20
	// maxReserveWait limits the wait for other reservations to end.
	maxReserveWait = 30 * time.Second
	reserveRetry   = 50 * time.Millisecond
)

// Reservation is memory set aside for one piece of work, in this process or a child.
type Reservation struct {
	Bytes  int64
	budget *Budget // nil if Bytes is not counted
}

// Reserve sets aside at least least bytes, and up to most if memory is plentiful. If they are not
// free, it waits for eviction and for other reservations, and then returns an error that wraps
// ErrNoMemory.
func (b *Budget) Reserve(ctx context.Context, least, most int64) (*Reservation, error) {
	most = max(least, most)
	if b == nil || most <= smallReservation {
		return &Reservation{Bytes: most}, nil
	}
	defer b.Active()
	r, free, others := b.tryReserve(least, most)
	if r == nil && least < b.config.Limit {
		b.addWaiter(1)
		defer b.addWaiter(-1)
		retry := time.NewTicker(reserveRetry)
		defer retry.Stop()
		began := time.Now()
		for alone := began; r == nil && time.Since(alone) < fullAfter && time.Since(began) < maxReserveWait; {
			b.Active()
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-retry.C:
			}
			if others {
				alone = time.Now()
			}
			r, free, others = b.tryReserve(least, most)
		}
	}
	if r == nil {
		return nil, fmt.Errorf("%w: it needs %s, but the process can spare only %s of its %s; give the process more memory",
			ErrNoMemory, size(least+1<<20-1), size(free), size(b.config.Limit))
	}
	return r, nil
}

// tryReserve also returns the bytes that could be granted, and whether other reservations exist.
func (b *Budget) tryReserve(least, most int64) (r *Reservation, spare int64, others bool) {
	free, unit := b.config.Free(), unitOf(b.config.Limit)
	b.mu.Lock()
	defer b.mu.Unlock()
	room := free - b.reserved
	spare, others = max(room-unit, room/2), b.reserved > 0
	if least > spare {
		return nil, spare, others
	}
	r = &Reservation{Bytes: min(max(room-tightMargin*unit, least), most), budget: b}
	b.reserved += r.Bytes
	return r, spare, others
}

func (b *Budget) addWaiter(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting += n
}

// Release ends the reservation. r may be nil, or already released.
func (r *Reservation) Release() {
	if r == nil || r.budget == nil {
		return
	}
	r.budget.mu.Lock()
	r.budget.reserved -= r.Bytes
	r.budget.mu.Unlock()
	r.budget = nil
}
