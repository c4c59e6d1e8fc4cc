package deployplan

// PlannedLoss is one way in which a version would lose the values of a state, or the pending messages
// of a handler.
type PlannedLoss struct {
	Kind     string `json:"kind" enum:"unread,changed,undecodable,removed" doc:"The version does not read the field, writes it back differently, rejects the value, or lacks its state or handler."`
	Function string `json:"function"`
	State    string `json:"state,omitempty" doc:"Absent for pending messages."`
	Handler  string `json:"handler,omitempty" doc:"The named handler of pending messages."`
	Field    string `json:"field,omitempty" doc:"Path within the JSON value, such as $.items[].price."`
	Affected int    `json:"affected" doc:"Number of checked values that have this loss."`
	Checked  int    `json:"checked" doc:"Number of values that were checked."`
	Key      string `json:"key,omitempty" doc:"One affected key."`
	Cause    string `json:"cause,omitempty" doc:"Why that key's value is rejected or out of reach."`
}

// Loss is the short name of PlannedLoss.
type Loss = PlannedLoss

// The kinds of a Loss.
const (
	LossUnread      = "unread"
	LossChanged     = "changed"
	LossUndecodable = "undecodable"
	LossRemoved     = "removed"
)
