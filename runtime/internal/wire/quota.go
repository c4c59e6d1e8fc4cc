package wire

import "github.com/weir-run/weir/functions"

// Share is the part of a namespace's quota that its tasks in this TaskManager have in total. It
// applies from now on, including to future attempts.
type Share struct {
	Namespace string          `json:"namespace"`
	Quota     functions.Quota `json:"quota"`
	// Room is how much those tasks may add to their committed data, if Quota.Storage is set. It is
	// negative if the namespace is over that quota.
	Room int64 `json:"room,omitempty"`
	// Spare is further room for single jobs, by their names in the namespace: restore points that the
	// JobManager deletes if that job grows.
	Spare map[string]int64 `json:"spare,omitempty"`
	// Points names the restore points that take much of the quota, for errors.
	Points string `json:"points,omitempty"`
}

// Stored is the size of the live data of tasks in the checkpoint storage, in bytes.
type Stored struct {
	State    int64 `json:"state,omitempty"` // with stored responses, dead letters and the history of keys
	Timers   int64 `json:"timers,omitempty"`
	Messages int64 `json:"messages,omitempty"`
}

// EntryBytes is the overhead that Stored counts for each entry. It covers the header in a state block.
const EntryBytes = 16

// HistoryReserve returns the part of a quota that the history of keys must leave free.
func HistoryReserve(quota int64) int64 { return quota / 5 }

// WaysOut names the commands that delete each kind of Stored, and work without room. It is for errors.
const WaysOut = "to delete data, use weir messages drop for pending messages, weir workflows purge for runs, " +
	"weir state erase for keys and their timers, weir history delete for the history of keys, and weir dlq delete for dead letters"

// Add adds the data of other tasks.
func (s *Stored) Add(t Stored) {
	s.State, s.Timers, s.Messages = s.State+t.State, s.Timers+t.Timers, s.Messages+t.Messages
}

// Total returns the sum of all kinds.
func (s Stored) Total() int64 { return s.State + s.Timers + s.Messages }

// StorageLimit is the name of the storage quota in Usage.Held.
const StorageLimit = "stored bytes"

// DiskReserve returns the space that a job must leave free on a disk where it has so many bytes.
func DiskReserve(bytes int64) int64 {
	const (
		floor        = 4 << 20 // for deletions, and for commits that add nothing
		forSmallJobs = 48 << 20
	)
	return floor + min(2*bytes, forSmallJobs) + bytes/8
}
