// Package resourcemanager tracks the live TaskManagers, their slots, cores and memory, and the jobs
// that hold them. It decides placement and grants slots; the JobManager deploys the tasks.
//
// A slot holds at most one task, a task gets a slot only where its cores and memory are free, and a
// job gets all of its slots or none. The slot table and the fleet (the TaskManagers that a Driver
// autoscales) are state machines without I/O. Manager is the event loop around both.
package resourcemanager
