// Package jobmanager implements the JobManager role. It stores jobs and their versions, runs them
// on TaskManagers, and commits their checkpoints. It talks to the other roles only in wire messages.
//
// Manager is the control API. Each job has a master, a goroutine that drives two state machines and
// performs the I/O they ask for. Other goroutines reach it through a jobHandle.
//
//	internal/lifecycle    when attempts start and end; no I/O or clock
//	internal/coordinator  when checkpoints are triggered and committed; no I/O or clock
//	internal/registry     job records: versions and the desired state
//	internal/eventlog     the history of each job
//	internal/statequery   reads of state from checkpoint files
//
// At most one checkpoint of a job is in progress, and its manifest is written only after every task
// has acknowledged it. jobStore explains how a replaced leader is fenced.
package jobmanager
