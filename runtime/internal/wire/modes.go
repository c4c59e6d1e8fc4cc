package wire

// Older releases do not know these messages. They are sent only for jobs that require the feature
// aligned-checkpoints or at-most-once.
type (
	// Align starts a round of alignment before a Trigger. Tasks pause their ingresses and timers
	// until they seal, and process the messages that they hold. The response is Aligned.
	Align struct {
		Attempt
		Trigger uint64 `json:"trigger"`
		Round   int    `json:"round"` // from 1
	}
	// Aligned reports that all tasks of a TaskManager have finished a round.
	Aligned struct {
		Align
		Busy bool `json:"busy,omitempty"` // a task had messages, which may have caused others
		// Blocked is sent before the round ends, by a task that cannot finish it without a checkpoint.
		Blocked bool `json:"blocked,omitempty"`
	}
	// Dropped reports committed at-most-once records that will never be acknowledged.
	Dropped struct {
		Attempt
		Records int    `json:"records"`
		Cause   string `json:"cause"`
	}
)
