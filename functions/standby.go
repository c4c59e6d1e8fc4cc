package functions

// maxStandby bounds the copies of a task's state. Each one reads every change of the job.
const maxStandby = 3

func (j *Job) checkStandby(f *findings) {
	within(f, "standby", int64(j.Standby), 0, maxStandby)
	if j.Standby > 0 && j.State.Kind() == RedisState {
		f.add("standby", "remove it, or set state.backend to memory or disk",
			"a standby cannot speed up the redis backend, which every recovery rewrites from the checkpoint")
	}
}
