// Package workflow is the journal of durable workflows, as a state machine without I/O. Tasks, the
// Go test harness and the deployment check share it. Functions do not import it.
//
// A run is stored as a head ([Run]), a journal with one [Entry] per turn, and an inbox of events
// that it has not handled. A turn passes one event to the guest, which replies with commands.
// [Machine] drives the turns, and a [Host] stores the values and carries out the commands.
//
// These invariants of a [Run] hold between turns:
//
//   - The journal has the entries 0 to Entries-1. A turn is journaled and applied only after all of
//     its commands are validated. A failed turn leaves its event in the inbox.
//   - Open lists, sorted by step, the steps whose results the run has not handled. A result counts
//     only if it carries the ID that the run had when it made the step; see [Run.IDOf].
//   - The run that the guest keeps suspended is only a cache. If the guest lacks the head's token,
//     the journal is replayed, and the commands must match it.
//   - Updated is the run's clock. It does not decrease if the host's clock does.
//   - A finished run has a Result and no open steps, and all of its stored values expire together
//     at Expires. An unfinished run never expires.
//
// See docs/internals/workflow-protocol.md for the protocol between the host and the SDKs.
package workflow
