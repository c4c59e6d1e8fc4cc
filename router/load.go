package router

// Loader is an Ingress with initial data, such as a table's snapshot or the records that a topic
// has at the start. Inputs that name it in "after" wait until that data is processed. Its kind
// sets functions.ConnectorKind.Loads. A bounded ingress needs neither, because it is loaded when it
// is Done.
type Loader interface {
	// Load reports how much of this task's initial data Poll has returned. The task calls it
	// between polls, from its own goroutine, so it must not block. If Done becomes true other than
	// through Poll, Ready must get a token.
	//
	// Checkpoints record that an ingress is loaded, and Load is not called after that. Until then,
	// an ingress that is opened again may choose a later end, but never an earlier one.
	Load() Load
}

// Load is one task's progress through the initial data of an ingress.
type Load struct {
	// Done is true after Poll has returned the last initial record. It is also true if the task has
	// no share of the data, or resumes after it.
	Done bool
	// Remaining estimates the records that Poll has yet to return. It is 0 if that is unknown.
	Remaining int64
}

// LoadOf returns the progress of any ingress. A wrapper that holds records back must implement
// Loader itself.
func LoadOf(in Ingress) Load {
	if loader := As[Loader](in); loader != nil && !in.Done() {
		return loader.Load()
	}
	return Load{Done: in.Done()}
}

// Backlogger is a Loader whose initial data is not the same as its backlog. For example, the initial
// data of a table is its snapshot, but after a restart its backlog is a part of the change log.
type Backlogger interface {
	// Backlog is like Load, for the records that the source has at about the time of the first call.
	// After an outage, timers wait for those records.
	Backlog() Load
}

// BacklogOf is like LoadOf. A wrapper that holds records back must implement Backlogger itself.
func BacklogOf(in Ingress) Load {
	if source := As[Backlogger](in); source != nil && !in.Done() {
		return source.Backlog()
	}
	return LoadOf(in)
}
