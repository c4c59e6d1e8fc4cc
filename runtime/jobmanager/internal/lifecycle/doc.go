// Package lifecycle is the state machine of a job, and its restart strategies. It also decides which
// operations may overlap: see [Machine.Admit]. It has no I/O, clock or goroutines.
//
// The job's master passes an Event and the current Facts to Machine.Step, and performs the returned
// Actions in order. An action that can fail reports its success with another event, so the machine
// never advances past a write that did not happen.
//
// Each attempt moves through these phases:
//
//	Idle -> Requesting -> Deploying -> Active -> Halting -> Idle
//	            ^                                            |
//	            +----------------- Waiting <-----------------+
//
// A failure or a command leads to Halting from any phase. A new leader starts in Waiting, and goes
// straight to Deploying if it can adopt the running tasks.
package lifecycle
