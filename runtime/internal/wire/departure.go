package wire

import "time"

// FeatureDeparture means that a ResourceManager responds to Offer.Departing, and that a JobManager
// honours Leave.Within and can receive Evicted.
const FeatureDeparture = "departure"

type (
	// Depart responds to Offer.Departing. There is no response while the TaskManager should keep its
	// tasks and wait for a replacement.
	Depart struct {
		// Room means that all its jobs fit on other TaskManagers. Otherwise waiting would not help.
		Room bool `json:"room,omitempty"`
	}
	// Leave announces that this TaskManager is shutting down, so its tasks must move after a final
	// epoch. The response is Free, once they have.
	Leave struct {
		// Within is the time left for a warm-up before the final checkpoint. Older releases send 0.
		Within time.Duration `json:"within,omitempty"`
	}
	// Evicted tells the JobManager why the platform has stopped a TaskManager. A platform may report
	// that only after the tasks have ended.
	Evicted struct {
		TaskManager string   `json:"taskManager"`
		Reason      string   `json:"reason"`
		Jobs        []string `json:"jobs"` // uids of the jobs that had tasks there
	}
)
