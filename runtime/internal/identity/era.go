package identity

import (
	"encoding/binary"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// Era is the value of tags.Era. It says whether the calls that a message causes may repeat earlier ones.
//
// While a restore holds calls, new input has the Era of that restore, and passes it on through
// messages, timers and results. Any other message counts as replayed. So a path that loses the tag
// holds a call too many, and never sends one, and a later restore need not change stored messages.
type Era string

// Dropped is the Era of the result of a dropped call.
const Dropped Era = "dropped"

// EraAfter returns the Era of the input that follows a restore at a time in Unix milliseconds.
func EraAfter(restoredAt int64) Era {
	return Era(binary.LittleEndian.AppendUint64(nil, uint64(restoredAt)))
}

const waitPrefix = "waited "

// EraOfWait returns the Era of replayed work that has waited for an operator's decisions for some
// milliseconds. The original did not wait, so after a backup its calls are held for that much longer.
func EraOfWait(millis int64) Era {
	if millis <= 0 {
		return ""
	}
	return Era(binary.LittleEndian.AppendUint64([]byte(waitPrefix), uint64(millis)))
}

// Reread is the Era of a record that a job reads again although its state may have the effects. A timer
// that it sets can repeat one that the job has, whatever the delay. So its calls are held for as long
// as an acknowledged report is kept.
var Reread = EraOfWait((7 * 24 * time.Hour).Milliseconds())

// Waited returns the argument of EraOfWait, or 0 for any other Era.
func (e Era) Waited() int64 {
	if len(e) != len(waitPrefix)+8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64([]byte(e[len(waitPrefix):])))
}

// Waited is Era.Waited for the message with these extensions.
func Waited(ext []byte) int64 { return Era(functions.Ext(ext, tags.Era)).Waited() }

// In reports whether a message with these extensions has the Era.
func (e Era) In(ext []byte) bool { return string(functions.Ext(ext, tags.Era)) == string(e) }

// Append adds the Era, unless it is empty, to extensions that have none.
func (e Era) Append(ext []byte) []byte {
	if e == "" {
		return ext
	}
	return functions.AppendExt(ext, tags.Era, []byte(e))
}

// Replace returns a copy of ext with the Era.
func (e Era) Replace(ext []byte) []byte { return e.Append(Without(ext, tags.Era)) }

// InheritEra appends the Era in the extensions of a cause, if there is one, to ext.
func InheritEra(ext, cause []byte) []byte {
	if era := functions.Ext(cause, tags.Era); era != nil {
		return functions.AppendExt(ext, tags.Era, era)
	}
	return ext
}
