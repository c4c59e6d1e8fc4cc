package weir

import (
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// payload is a run's own copy of an event's value and extensions.
type payload struct {
	value, ext []byte

	arrival int64
	step    uint32
	reports bool // see abi.FlagReport
}

// maxEchoBytes limits the values whose report has an echo.
const maxEchoBytes = 1 << 20

func copyPayload(event *abi.Record) payload {
	n := len(event.Value)
	b := append(append(make([]byte, 0, n+len(event.Ext)), event.Value...), event.Ext...)
	return payload{b[:n:n], b[n:], event.Arrival(), event.Step, event.Flags&abi.FlagReport != 0}
}

func (p *payload) header(name string) ([]byte, bool) {
	if name != "" && name[0] == ':' {
		return nil, false // a pseudo-header
	}
	for tag, v, rest, ok := abi.NextExt(p.ext); ok; tag, v, rest, ok = abi.NextExt(rest) {
		if key, value, ok := abi.SplitHeader(v); tag == abi.TagHeader && ok && string(key) == name {
			return value, true
		}
	}
	return nil, false
}

func (p *payload) headers() Header {
	all := Header{}
	for tag, v, rest, ok := abi.NextExt(p.ext); ok; tag, v, rest, ok = abi.NextExt(rest) {
		if name, value, _ := abi.SplitHeader(v); tag == abi.TagHeader && len(name) > 0 && name[0] != ':' {
			all[string(name)] = append(all[string(name)], string(value))
		}
	}
	return all
}

func valueType(ext []byte) []byte {
	for tag, v, rest, ok := abi.NextExt(ext); ok; tag, v, rest, ok = abi.NextExt(rest) {
		if tag == abi.TagType {
			return v
		}
	}
	return nil
}

// encodeValue returns bytes that are valid until the next call. An error fails the invocation.
func encodeValue(c *Call, value any) (encoded []byte, isJSON bool) {
	switch v := value.(type) {
	case nil, struct{}:
		return nil, false
	case string:
		return bytesOf(v), false
	case []byte:
		return v, false
	case int64:
		c.text = strconv.AppendInt(c.text[:0], v, 10)
	case int:
		c.text = strconv.AppendInt(c.text[:0], int64(v), 10)
	default:
		return c.json(value)
	}
	encoded, c.text = c.text, c.text[:0]
	return encoded, true
}

// decodeValue decodes every value that a run receives, by the rules of Handle. The result may refer to
// the payload.
func decodeValue[T any](r *workflowRun, in *payload) (v T, err error) {
	switch p := any(&v).(type) {
	case *struct{}:
	case *[]byte:
		*p = in.value
	case *int64:
		*p, err = parseInt(valueType(in.ext), in.value)
	case *string:
		var text []byte
		text, err = parseString(valueType(in.ext), in.value)
		*p = view(text)
	default:
		codec, _ := hostjson.For[T]()
		decoded, failure := hostjson.Decode[T](codec, in.value, r.edition.ExactJSON())
		var description, echo []byte
		if in.reports {
			description = jsonCodec[T]{}.shape()
		}
		if in.reports && failure == nil && len(in.value) <= maxEchoBytes {
			if again, err := hostjson.Marshal(codec, nil, *decoded); err == nil { // the type need not be encodable
				echo = again
			}
		}
		r.report(in, description, echo, failure)
		return *decoded, failure
	}
	r.report(in, nil, nil, err)
	return v, err
}

// report keeps a record apart from the turn's commands, which must not depend on it.
func (r *workflowRun) report(in *payload, description, echo []byte, failure error) {
	if !in.reports {
		return
	}
	read := abi.Record{Kind: abi.RecordRead, Step: in.step, Time: in.arrival, Key: description, Value: echo}
	if failure != nil {
		read.Flags = abi.FlagFailed
	}
	r.reads = read.Append(r.reads)
}
