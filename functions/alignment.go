package functions

import "time"

const (
	defaultAlignedTimeout = 5 * time.Second
	// maxAlignedTimeout leaves a checkpoint half of its 10 minutes to be written.
	maxAlignedTimeout = 5 * time.Minute
)

// alignedTimeout reads the alignment settings of checkpoints. As in Flink, a timeout alone makes
// checkpoints start aligned, and a timeout of 0 makes them unaligned.
func (p *parsing) alignedTimeout(checkpoints *object) time.Duration {
	aligned := checkpoints.field("aligned").
		doc("[Processes messages in flight](exactly-once.md#aligned-checkpoints) before each checkpoint, instead of storing them. Default: `false`.")
	field := checkpoints.field("alignedTimeout").
		doc("The time until an aligned checkpoint falls back to unaligned, up to 5m. It implies `aligned`, unless it is 0.")
	timeout := field.duration(defaultAlignedTimeout)
	switch {
	case !aligned.flag(field.node != nil && timeout != 0):
		return 0
	case timeout == 0:
		field.problem("set a timeout such as 5s, or remove aligned", "aligned checkpoints need an alignedTimeout above 0")
	case timeout >= answerLimit:
		p.warn(field, "HTTP calls wait for a checkpoint for %v at most; with an alignedTimeout of %v they may time out with 504", answerLimit, timeout)
	}
	return timeout
}

func (c Checkpoints) checkAlignment(f *findings) {
	if c.AlignedTimeout < 0 || c.AlignedTimeout > maxAlignedTimeout {
		f.add("checkpoints.alignedTimeout", "", "checkpoints.alignedTimeout %v is not between 0 and %v", c.AlignedTimeout, maxAlignedTimeout)
	}
}
