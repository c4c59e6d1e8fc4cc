package workflows

import (
	"encoding/binary"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// writer returns the tags.Writer of the run's code.
func (r *run) writer() uint64 {
	if own := r.listed(); own != nil {
		return runcode.Writer(own.Digest)
	}
	return r.function.Writer
}

// ChecksReads selects the values that another module of the job has written.
func (r *run) ChecksReads(event *abi.Record) bool {
	writer := functions.Ext(event.Ext, tags.Writer)
	return len(writer) == 8 && binary.LittleEndian.Uint64(writer) != r.writer()
}

// CheckRead returns an error if the run has ignored one field of a value and defaulted another, as it
// would after a rename, unless an operator has accepted that. A missing field that the type requires counts
// too, because a handler skips a signal that it rejects.
func (r *run) CheckRead(read *workflow.Read) error {
	p := r.driver.Scope.Plan
	ignored, defaulted := readback.Misread(read.Event.Value, r.driver.readType(read.Type), read.Echo)
	m := runcode.Misread{Workflow: r.function.Name, Ignored: ignored, Defaulted: defaulted, Rejected: read.Rejected}.Without(p.Accepted)
	switch {
	case len(m.Ignored) == 0:
	case rules.MisreadsPause.In(p.Job):
		return errors.New(m.Cause(read.Source))
	default:
		r.warn("misread-value", "workflow", m.Warning(read.Source))
	}
	return nil
}

// readType returns a described type, or nil.
func (d *Driver) readType(description []byte) *shape.Shape {
	declared, known := d.readTypes[string(description)]
	if !known {
		if d.readTypes == nil || len(d.readTypes) == maxTypes {
			d.readTypes = map[string]*shape.Shape{}
		}
		declared, _ = shape.Parse(description) // nil if the SDK does not describe the type
		d.readTypes[string(description)] = declared
	}
	return declared
}
