// Package datadir defines the layout of a server's data directory, its lock and its identity.
package datadir

// Folders of a data directory.
const (
	Checkpoints  = "checkpoints"
	Modules      = "modules"
	Cache        = "cache"
	Broker       = "kafka"        // the log of the embedded broker
	TaskManagers = "taskmanagers" // data directories of TaskManagers that the process driver starts
	// State is emptied at startup, so it has a name that users are unlikely to choose.
	State = "state-on-disk"
	// TestTokenKey is the file with which weir dev signs test tokens.
	TestTokenKey = "test-token-key"
)
