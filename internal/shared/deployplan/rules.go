package deployplan

import (
	"fmt"

	"github.com/weir-run/weir/functions"
)

// rules lists what each release's rules change, for a job that has the rules before them.
var rules = []struct{ release, change string }{
	{functions.Release030, "in an input or egress without its own compatibility, / on numbers keeps the remainder, " +
		"1.250 among decimal commas is 1250, string() keeps all digits, and the Avro schema \"bytes\" has no length prefix"},
	{functions.Release040, "in an input without its own compatibility, a record that 0.3.0 refused and 0.2.0 accepted is accepted with a warning"},
	{functions.Release040, "tombstones for PostgreSQL are checked against generated IDs"},
	{functions.Release060, "workflow runs of edition 3 and their children keep their code until weir workflows move, " +
		"and pause after a rollback of that code or before a message that the current code would not read whole"},
	{functions.Release060, "in every edition, a deployment is refused if it loses stored data, also in a rare field or a migration, or a service that has pending calls, " +
		"or if it reads consumed input again without being told to"},
	{functions.Release060, "an import or edit is refused if the code cannot decode a value, or would partly erase it"},
	{functions.Release060, "the idempotency keys of new service calls derive from their cause, so they are the same for a record that is read again, " +
		"and after a restored backup for a request that is repeated with its Idempotency-Key on the same day (UTC), " +
		"if the job has had no undo since the backup"},
	{functions.Release060, "a restore of a job with services and without kept input needs --accept-repeats"},
	{functions.Release060, "a handler without a name also receives PUT, PATCH and DELETE, even without http.cors or http.rules"},
}

// changedRules describes each rule that a version gains or loses through its compatibility setting.
func changedRules(current, next *functions.Job) (notes []string) {
	for _, r := range rules {
		switch had, has := current.HasRules(r.release), next.HasRules(r.release); {
		case has && !had:
			notes = append(notes, fmt.Sprintf("new rule (compatibility %s): %s", r.release, r.change))
		case had && !has:
			notes = append(notes, fmt.Sprintf("this rule no longer applies (compatibility %s): %s", r.release, r.change))
		}
	}
	return notes
}
