package router

// OnceSender is an Egress with its own path for at-most-once records. Any other Egress receives
// them through its lanes, which never repeat a record either.
type OnceSender interface {
	// SendOnce writes committed records, in order for each key. It drops a record rather than risk a
	// duplicate. It calls done once, from any goroutine, after every record is acknowledged or
	// dropped, with the number dropped and a cause. Close drops the unacknowledged records. The
	// egress owns batch until it calls done.
	SendOnce(batch []byte, done func(dropped int, cause error))
}
