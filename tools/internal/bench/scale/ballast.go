package scale

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// ballastChains messages travel through the ballast at once, each through its own keys.
	ballastChains = 2000
	firstBallast  = 100_000_000
)

// WriteBallast adds keys of 100 bytes that the load does not touch. The guest generates them.
func (l *Load) WriteBallast(ctx context.Context, keys int) error { return l.visit(ctx, keys, 'w') }

// VerifyBallast checks every byte of those keys. It may be called once.
func (l *Load) VerifyBallast(ctx context.Context, keys int) error { return l.visit(ctx, keys, 'r') }

func (l *Load) visit(ctx context.Context, keys int, op byte) error {
	length := (keys + ballastChains - 1) / ballastChains
	eachChain := func(do func(first, n int) error) error {
		var group errgroup.Group
		group.SetLimit(maxInFlight)
		for at := 0; at < keys; at += length {
			group.Go(func() error { return do(firstBallast+at, min(length, keys-at)) })
		}
		return group.Wait()
	}
	starts := &Load{url: strings.TrimSuffix(l.url, "put/") + "ballast/", client: l.client}
	if err := eachChain(func(first, n int) error {
		_, _, err := starts.post(ctx, first, append(binary.BigEndian.AppendUint64(nil, uint64(n)<<32), op))
		return err
	}); err != nil {
		return err
	}
	return eachChain(func(first, n int) error {
		for ; ; time.Sleep(time.Second) {
			result, _, err := l.post(ctx, first+n-1, nil)
			if err != nil {
				return err
			}
			if len(result) == 0 || result[8] != op {
				continue
			}
			if correct := binary.BigEndian.Uint64(result); correct != uint64(n) {
				return fmt.Errorf("%d of the %d keys from %d on have their value", correct, n, first)
			}
			return nil
		}
	})
}
