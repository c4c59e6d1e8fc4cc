package offsetplan

import "net/url"

// Move is the choice to continue on another Kafka cluster. It applies only to positions and output that
// belong to another cluster than To, so a second use changes nothing.
type Move struct {
	To             string `query:"moveTo" maxLength:"1024" doc:"ID of the Kafka cluster on which the job continues with its state. Separate several with commas."`
	StartFrom      string `query:"startFrom" doc:"With moveTo, where to continue: earliest, latest, group (the consumer group's offsets), a time, or a list such as orders/0=17,orders/1=20."`
	RenameTopics   string `query:"renameTopics" doc:"With moveTo, the topics that have other names there, such as orders=east.orders. Separate several with commas."`
	OldClusterGone bool   `query:"oldClusterGone" doc:"With moveTo, publish pending output on the new cluster, where it can appear twice."`
	AcceptRepeats  bool   `query:"acceptRepeats" doc:"With moveTo, send the service calls of records that may be read again, instead of holding them."`
}

// AddTo sets the query parameters of the fields that are not zero.
func (m *Move) AddTo(query url.Values) {
	for name, value := range map[string]string{"moveTo": m.To, "startFrom": m.StartFrom, "renameTopics": m.RenameTopics} {
		if value != "" {
			query.Set(name, value)
		}
	}
	for name, set := range map[string]bool{"oldClusterGone": m.OldClusterGone, "acceptRepeats": m.AcceptRepeats} {
		if set {
			query.Set(name, "true")
		}
	}
}
