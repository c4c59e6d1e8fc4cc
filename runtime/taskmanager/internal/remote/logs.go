package remote

import (
	"bytes"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// minLogPayload is the least payload_max_bytes with which a service is asked for log records.
	// They add about 64 KiB to a result, which must not be what makes it too large.
	minLogPayload = 1 << 20
	// maxLogSource is the length at which the source line of a record is truncated.
	maxLogSource = 256
)

// logCapability returns statefun.CanLog if a result has room for log records.
func (e *endpoint) logCapability() uint64 {
	if e.spec.MaxBytes < minLogPayload {
		return 0
	}
	return statefun.CanLog
}

// logLine is a record for the timeline and the history of a key.
type logLine struct {
	level int
	text  []byte
}

// log writes the records in d.response to the job's log, whether or not the result is applied.
func (d *Dispatcher) log(c *call) {
	if len(d.response.Logs) == 0 {
		return
	}
	function, key := functions.UserAddress(d.Scope.Plan.Functions[c.address.function.target].Name, c.address.key)
	origin := abi.LogContext{Function: function.String(), Key: string(key)}
	var line []byte
	for _, r := range d.response.Logs {
		origin.Source = string(r.Source[:min(len(r.Source), maxLogSource)])
		line = append(origin.Append(line[:0]), r.Text...)
		level := int(min(max(r.Level, abi.LogDebug), abi.LogError))
		d.Output.LogRemote(level, line)
		if c.count == 1 {
			c.logs = append(c.logs, logLine{level, bytes.Clone(line)})
		}
	}
}
