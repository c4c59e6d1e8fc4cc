package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Leads returns ErrExists if another leader has appended between Latest and this call. It checks
// two files, or four during an Append, for which it waits only if they are inconclusive. The log can grow
// faster than that, so an Append that begins during the call and succeeds is proof too.
func (l *Log) Leads(ctx context.Context) error {
	l.mu.Lock()
	earlier := l.appended // the appends that have begun before this call
	if l.writing != nil {
		earlier++
	}
	l.mu.Unlock()
	if err := l.storage.Refresh(ctx, strings.TrimSuffix(l.prefix, "/")); err != nil {
		return fmt.Errorf("manifest log %s: %w", l.prefix, err)
	}
	for {
		l.mu.Lock()
		ended, writing, next, seal, coming := l.ended, l.writing, l.next(), l.seal, l.coming
		proven := l.appended > earlier
		l.mu.Unlock()
		if ended != nil {
			return fmt.Errorf("manifest log %s: the term has ended: %w", l.prefix, ended)
		}
		if proven {
			return nil
		}
		if writing != nil {
			if seal != nil && l.endsBeside(ctx, next, seal, coming) {
				return nil
			}
			select {
			case <-writing:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		err := l.ends(ctx, next, seal)
		l.mu.Lock()
		still := l.writing == nil && l.next() == next
		l.mu.Unlock()
		if err == nil || still {
			return err
		}
	}
}

// ends returns nil if the log ends just before next, with a manifest whose last line is seal.
func (l *Log) ends(ctx context.Context, next uint64, seal []byte) error {
	above, err := l.storage.Open(ctx, manifestName(l.prefix, next))
	if errors.Is(err, ErrNotExist) {
		return l.follows(ctx, next, seal)
	}
	if err == nil {
		err = errors.Join(above.Close(), fmt.Errorf("manifest %d: %w", next, ErrExists))
	}
	return err
}

// endsBeside reports whether the log ends with the manifest being written, durable or not, or just
// before it. A stalled sync thus does not block reads. The predecessor is checked last: while it
// exists, no later manifest has been swept.
func (l *Log) endsBeside(ctx context.Context, next uint64, seal, coming []byte) bool {
	err := l.ends(ctx, next, seal)
	return err == nil || errors.Is(err, ErrExists) && l.ends(ctx, next+1, coming) == nil && l.follows(ctx, next, seal) == nil
}
