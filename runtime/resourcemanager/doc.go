// Package resourcemanager is the role that owns capacity: which TaskManagers live, what slots, cores and memory they offer, and which
// job's tasks hold them.
//
// It hides placement. Its invariant: a slot is held by at most one task, no task is granted one where the cores and the memory that
// it needs are not free, and a job is granted all its slots or none. The slot table is Step(event) []action, without clock or I/O,
// and so is the fleet: which TaskManagers a Driver starts and stops as demand is. Manager is the loop around both. It never
// starts a task: it grants slots to the JobManager, which deploys.
package resourcemanager
