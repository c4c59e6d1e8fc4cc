// Package jobmanager implements the JobManager role. It stores jobs and their versions, runs them
// on TaskManagers, and commits their checkpoints. It talks to the other roles only in wire messages.
//
// [Manager] is the control API, and [New] connects the parts in internal. A part imports only those
// listed below it, and declares an interface or a function for anything else that it needs.
//
//	shadows      trials of a version next to the live job
//	deployment   plans for new jobs, versions, rescales and rollbacks
//	deadletters  listing, redriving and deleting dead letters
//	dispatch     incoming messages, pending calls and webhooks
//	observe      logs, metric history, load and timelines
//	snapshots    committed state, pinned for reading
//	directory    the set of jobs, and the owner of each function
//	master       one goroutine per job, which writes its record and manifests
//	jobstore     a job's record and manifests, and the fencing of replaced leaders
//	savepoints   stored savepoints and their locks
//	quotas       limits and usage of namespaces
//	status       kinds of errors, and their HTTP statuses
//
// The other packages serve these. Start with the master's two state machines: lifecycle decides
// when attempts start and end, and coordinator when checkpoints are triggered and committed.
package jobmanager
