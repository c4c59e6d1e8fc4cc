package sim

// faultSteps is how long the disk is full, or cannot be read.
const faultSteps = 30

// kill ends the process, and another one begins.
func (w *world) kill() {
	power := w.random.IntN(100) < w.plan.powerOff && len(w.processes) == 1 // another one keeps the machine up
	w.scheduler.note("kill, power off %v", power)
	w.end(w.front.Load(), power)
	w.wish = nil
	w.begin()
}

// pause replaces the process while it lives on.
func (w *world) pause() bool {
	if !w.established() { // an election prevents that two processes both create the job
		return false
	}
	w.scheduler.note("pause")
	w.front.Load().behind = true
	w.wish = nil
	w.begin()
	return true
}

// takeover makes another JobManager lead, while tasks run.
func (w *world) takeover() bool {
	if w.plan.has("elections") {
		w.lapse()
		return true
	}
	if !w.established() { // as with a pause
		return false
	}
	livesOn := w.random.IntN(3) == 0
	w.scheduler.note("takeover, and the one before lives on: %v", livesOn)
	w.succeed(w.front.Load(), livesOn)
	return true
}

func (w *world) loseOne() { w.lose(w.front.Load()) }

func (w *world) fillDisk() {
	w.scheduler.note("disk full")
	w.faultsTill = w.scheduler.steps + faultSteps
}

func (w *world) blink() {
	w.scheduler.note("disk cannot be read")
	w.blind, w.faultsTill = true, w.scheduler.steps+faultSteps
	w.front.Load().blind.Store(true)
}

// tear makes the disk take only the beginning of every file, for a while.
func (w *world) tear() {
	room := 1 + w.random.Int64N(4<<10)>>w.random.IntN(6)
	w.scheduler.note("disk takes %d bytes of a file", room)
	w.disk.room.Store(room)
	w.tearsTill = w.scheduler.steps + faultSteps
}
