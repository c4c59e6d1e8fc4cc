package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// leadersPrefix holds an entry for each time that a JobManager began to lead: leaders/<number>.
	leadersPrefix = "leaders/"
	// keptLeaders stay behind the newest, for who looks into what has happened.
	keptLeaders = 10
	// maxLeaderBytes bounds what is read back: a few addresses.
	maxLeaderBytes = 64 << 10

	leaderFormat = 1
	leaderWord   = "weir-leader" // of checkpoint.SealText
)

// Leadership is one time that a JobManager leads its cluster. Whoever chooses the leader may be wrong for a while, and have two; the
// number says which of them came later, and TaskManagers listen to no other.
type Leadership struct {
	Number  uint64    `json:"number"`  // from 1, one higher with each
	RPC     string    `json:"rpc"`     // host:port where TaskManagers reach it
	Control string    `json:"control"` // host:port of its control API
	Since   time.Time `json:"since"`
	// Replaces is the number of the failed leadership that this one ends without an election, or 0.
	Replaces uint64 `json:"replaces,omitempty"`
}

// Lead enters a leadership behind all others of the storage and gives it its number. Its entry is made by create-if-absent, so that
// no number is ever given twice.
func Lead(ctx context.Context, storage checkpoint.Storage, l Leadership) (Leadership, error) {
	for {
		_, last, err := leaders(ctx, storage)
		if err != nil {
			return l, err
		}
		if l.Replaces != 0 && l.Replaces != last {
			return l, ErrLeaderChanged
		}
		l.Number, l.Since = last+1, time.Now().UTC()
		text, err := smallfile.Encode(leaderWord, leaderFormat, &l)
		if err != nil {
			return l, err
		}
		err = smallfile.Write(ctx, storage, leaderName(l.Number), text)
		if errors.Is(err, checkpoint.ErrExists) {
			continue
		}
		if err != nil { // a number in doubt is not used again, and costs nothing
			return l, fmt.Errorf("record leadership: %w", err)
		}
		// The name was free for who was slow also when others have used it, gone on, and deleted it.
		names, last, err := leaders(ctx, storage)
		if err != nil {
			return l, err
		}
		if last != l.Number {
			continue
		}
		for _, name := range names[:max(0, len(names)-keptLeaders)] {
			_ = storage.Delete(ctx, name) // one that stays is only ever read by people
		}
		return l, nil
	}
}

// LatestLeadership is the highest number of a leadership that began, 0 when there was none. It takes one listing.
func LatestLeadership(ctx context.Context, storage checkpoint.Storage) (uint64, error) {
	_, last, err := leaders(ctx, storage)
	return last, err
}

// Leader is the last leadership that began, nil when there was none.
func Leader(ctx context.Context, storage checkpoint.Storage) (*Leadership, error) {
	_, last, err := leaders(ctx, storage)
	if err != nil || last == 0 {
		return nil, err
	}
	body, err := smallfile.Read(ctx, storage, leaderName(last), maxLeaderBytes)
	if err != nil {
		return nil, err
	}
	l := &Leadership{}
	if err := smallfile.Decode(leaderWord, leaderFormat, body, l); err != nil {
		return nil, fmt.Errorf("read %s: %w", leaderName(last), err)
	}
	return l, nil
}

// leaders lists the entries, the oldest first, and gives the highest number.
func leaders(ctx context.Context, storage checkpoint.Storage) (names []string, last uint64, err error) {
	if names, err = storage.List(ctx, leadersPrefix); err != nil {
		return nil, 0, fmt.Errorf("list leaders: %w", err)
	}
	for _, name := range names {
		number, err := strconv.ParseUint(strings.TrimPrefix(name, leadersPrefix), 10, 64)
		if err != nil {
			return nil, 0, fmt.Errorf("file %s is not a leadership record: %w", name, checkpoint.ErrDamaged)
		}
		last = max(last, number)
	}
	return names, last, nil
}

func leaderName(number uint64) string { return fmt.Sprintf("%s%016d", leadersPrefix, number) }
