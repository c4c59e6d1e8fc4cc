package taskmanager

const (
	// littleBytes is up to how many bytes of an epoch's output one lane takes for all tasks of a worker: in proportion to a larger
	// outbox a transaction of its own costs little, and lanes write side by side (decision 071).
	littleBytes = 512 << 10
	// apartShare times as much is the output from which on an epoch's changes have a file of their own. It costs two syncs more, and spares the
	// join that would have to part them from the output to free its room: a twentieth of scenario throughput (decision 072).
	apartShare = 4
)
