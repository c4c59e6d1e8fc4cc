package kafkaio

import (
	"time"

	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// parcel is a batch of at-least-once output, with the Sends that its records came from.
type parcel struct {
	recordbatch.Builder
	shares []share
	tried  bool // it was sent, so the broker may have it and nothing may be appended

	unsure   bool      // an attempt failed in a way that may have written the batch
	firstTry time.Time // of such attempts; kept only for SendOnce
}

// share is the run of records of one Send in a parcel, up to the next share.
type share struct {
	out  *outgoing
	from int32 // position of its first record in the batch
}

func (s *sender) parcel() *parcel {
	b, ok := s.pool.Get().(*parcel)
	if !ok {
		b = &parcel{}
	}
	b.Reset()
	return b
}

// give recycles a parcel, unless a connection may still read it.
func (s *sender) give(b *parcel) {
	if b.Shared {
		return
	}
	clear(b.shares)
	b.shares, b.tried, b.unsure = b.shares[:0], false, false
	s.pool.Put(b)
}

// share records which Send the last added record belongs to.
func (b *parcel) share(out *outgoing) {
	if n := len(b.shares); n == 0 || b.shares[n-1].out != out {
		b.shares = append(b.shares, share{out, b.Count - 1})
	}
}

// eachShare visits the Sends with records [from, to) of the batch.
func (b *parcel) eachShare(visit func(out *outgoing, from, to int32)) {
	for n, one := range b.shares {
		to := b.Count
		if n+1 < len(b.shares) {
			to = b.shares[n+1].from
		}
		visit(one.out, one.from, to)
	}
}

// split moves the records into parcels of at most limit bytes, or of one record.
func (b *parcel) split(limit int, empty func() *parcel) []*parcel {
	pieces := []*parcel{empty()}
	records := b.Encoded()
	b.eachShare(func(out *outgoing, from, to int32) {
		for _, r := range records[from:to] {
			last := pieces[len(pieces)-1]
			if !last.AddEncoded(r, limit) {
				last = empty()
				last.AddEncoded(r, limit)
				pieces = append(pieces, last)
			}
			last.share(out)
		}
	})
	return pieces
}
