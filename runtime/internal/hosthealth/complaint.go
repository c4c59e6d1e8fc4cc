package hosthealth

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	complaintName     = directory + "complaint"
	maxComplaintBytes = 16 << 10

	// A complaint is renewed every checkInterval at first, because the leader may dismiss it before
	// it has noticed that other TaskManagers are affected too. Then it is renewed every slowRenewal.
	fastRenewalFor = 20 * time.Second
	slowRenewal    = 10 * time.Second

	// If successors do not work either, a TaskManager complains about maxSuccessors of them, after
	// delays that double from successorDelay. So a fault of all JobManagers changes the leader rarely.
	successorDelay = time.Minute
	maxSuccessors  = 3
)

// SettleTime is how long complaints mean nothing after a host has seen a storage outage of all hosts.
// The leader may count as flaky, and four steps can each take a whole check: the rest of the outage,
// the leader's first success, the TaskManagers' confirmation, and the complaint's dismissal.
const SettleTime = flakyFor + 4*(checkTimeout+Tick)

// Complaint is a TaskManager's statement that the leader does not work for it. It is a file in the
// checkpoint storage, which is all that a TaskManager and a standby JobManager have in common.
//
//	TaskManager  creates the file if its checks of the leader fail, and deletes it when they pass
//	leader       deletes the file if it can commit, and serves at least half of the TaskManagers
//	standby      takes over if the same file stays for some seconds, and it can write to the storage
//
// A takeover thus needs a TaskManager and a standby that can both use the storage. If nobody can, or
// if all TaskManagers are dead, the leader stays. A wrong takeover is safe, like a wrong election.
type Complaint struct {
	ID     string `json:"id"`
	Leader uint64 `json:"leader,omitempty"` // the leadership; 0 means whichever is current
	Cause  string `json:"cause"`
}

// About reports whether the complaint concerns a leadership. c may be nil.
func (c *Complaint) About(leader uint64) bool {
	return c != nil && c.ID != "" && (c.Leader == leader || c.Leader == 0)
}

// ReadComplaint returns the stored complaint, or nil. A malformed one is about no leader. Every storage
// has to ask its server to find that a file is missing, so this is also the check of reads.
func ReadComplaint(ctx context.Context, storage checkpoint.Storage) (*Complaint, error) {
	file, err := storage.Open(ctx, complaintName)
	if errors.Is(err, checkpoint.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.NewSectionReader(file, 0, min(file.Size(), maxComplaintBytes)))
	if err != nil {
		return nil, err
	}
	var c Complaint
	if json.Unmarshal(text, &c) != nil {
		c = Complaint{}
	}
	return &c, nil
}

// DeleteComplaint removes the stored complaint, if there is one.
func DeleteComplaint(ctx context.Context, storage checkpoint.Storage) error {
	return storage.Delete(ctx, complaintName)
}

// Complain is a TaskManager's part, and runs until ctx ends. problem returns the leadership that it
// follows, and why that does not work or "". Storage errors are ignored: the checks report them.
func Complain(ctx context.Context, storage checkpoint.Storage, problem func() (leader uint64, cause string)) {
	var current *incident
	for backoff.Sleep(ctx, Tick) {
		leader, cause := problem()
		if cause == "" {
			if current != nil {
				_ = Try(ctx, func(ctx context.Context) error { return current.withdraw(ctx, storage) })
			}
			current = nil
			continue
		}
		if current == nil {
			current = &incident{id: rand.Text(), leader: leader, began: time.Now()}
		}
		if c := current.due(time.Now(), cause); c != nil {
			_ = Try(ctx, func(ctx context.Context) error {
				return storage.Create(ctx, complaintName, func(w io.Writer) error { return json.NewEncoder(w).Encode(c) })
			})
		}
	}
}

// incident is a period in which no leader has worked for a TaskManager.
type incident struct {
	id         string // the start of its complaints' IDs
	leader     uint64 // at its start
	began      time.Time
	renewal    time.Time
	successors int
}

// due returns the complaint to store now, or nil.
func (i *incident) due(now time.Time, cause string) *Complaint {
	c := &Complaint{ID: i.id + rand.Text(), Leader: i.leader, Cause: cause[:min(len(cause), maxComplaintBytes/8)]}
	age := now.Sub(i.began)
	switch {
	case i.successors < maxSuccessors && age >= backoff.Delay(successorDelay, time.Hour, i.successors+2)-successorDelay:
		i.successors++
		c.Leader = 0
	case now.Before(i.renewal):
		return nil
	case age < fastRenewalFor:
		i.renewal = now.Add(checkInterval)
	default:
		i.renewal = now.Add(slowRenewal)
	}
	return c
}

// withdraw deletes the stored complaint if it belongs to this incident.
func (i *incident) withdraw(ctx context.Context, storage checkpoint.Storage) error {
	c, err := ReadComplaint(ctx, storage)
	if c == nil || !strings.HasPrefix(c.ID, i.id) {
		return err
	}
	return DeleteComplaint(ctx, storage)
}
