package wire

// FeatureTrunks is the ability to use trunks. A trunk is one FIFO channel for all frames that the
// tasks of an attempt send from one process to another. Without it, each task pair has a channel.
const FeatureTrunks = "trunks"

// trunkBit distinguishes the ends of a trunk from task IDs, which are below functions.MaxKeyGroups.
const trunkBit = 1 << 15

// TrunkEnd returns the ID of the process whose lowest task is first. It takes the place of a task
// ID in the name of a trunk, and in the barriers on it.
func TrunkEnd(first int) int { return first | trunkBit }

// IsTrunkEnd reports whether id names a process instead of a task.
func IsTrunkEnd(id int) bool { return id&trunkBit != 0 }

// carries reports whether a frame belongs on the channel.
func (in *inlet) carries(f *Frame) bool {
	if f.Kind == FrameBarrier || !IsTrunkEnd(int(in.from)) {
		return f.Kind <= FrameCredit && f.From == in.from && f.To == in.to
	}
	return in.inbox == nil || f.Kind != FrameData && in.runsAt(f.From, in.from) && in.runsAt(f.To, in.to)
}

func (in *inlet) runsAt(task, end uint16) bool {
	return int(task) < len(in.places) && in.places[task].Endpoint == in.places[end&^trunkBit].Endpoint
}
