// Package taskmanager implements the TaskManager role: it offers slots and runs one task in each. A
// task processes the messages of one range of a job's key groups.
//
// A Manager has one worker per job attempt, and a worker has one or more tasks. Each task is a
// single goroutine that composes these internal packages, with no lock or channel operation per
// message:
//
//	ingress   polls sources and turns records into messages
//	kept      writes the input log, and replays it after a restore
//	queue     holds waiting messages, parks failed ones and spills to disk
//	exchange  carries messages and barriers between tasks
//	timers    finds the delayed messages that are due
//	executor  builds batches and passes them to drivers
//	ordered   keeps the messages of ordered functions until their turn
//	keyed     builds maps, broadcast state and stored responses on the state backend
//	output    holds records and replies until they may be released
//	inspect   serves state reads and edits
//	quota     throttles a namespace
//	cpu       lets namespaces take turns on the cores
//	monitor   produces metrics and spans
//
// The drivers are plain, windows, workflows, remote and steps. They share these packages:
//
//	guest        encodes a batch and calls a WASM instance
//	effects      stages and applies what an invocation does
//	collections  serves a guest's maps, lists and aggregates
//	firings      follows the results of windows through other functions
//
// The worker composes the rest:
//
//	plan       resolves a job version
//	restore    loads keyed state
//	snapshot   tracks epochs and writes their files
//	publisher  writes committed outboxes to Kafka
//
// Messages from one sender to one address stay in order. An address runs one invocation at a time.
// An invocation's effects apply together or not at all. Exactly-once output leaves only after its
// epoch commits. An unexpected error ends the attempt, never the process.
//
// The JobManager and the ResourceManager make all decisions about epochs, restarts and placement.
package taskmanager
