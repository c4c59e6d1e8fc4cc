package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// Encode returns a control message's name, a zero byte and its JSON. If it has files, another zero
// byte and checkpoint.AppendFiles follow. There are few control messages per epoch, so the cost of
// JSON is negligible, and it keeps traces readable.
func Encode(m Message) []byte {
	body, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("wire: encode %T: %v", m, err))
	}
	name := reflect.TypeOf(m).Elem().Name()
	b := append(append([]byte(name), 0), body...)
	if h, ok := m.(holder); ok {
		if files := h.files(); files != nil && len(*files) > 0 {
			b = checkpoint.AppendFiles(append(b, 0), *files)
		}
	}
	return b
}

// Decode is the inverse of Encode. The files of the returned message alias b.
func Decode(b []byte) (Message, error) {
	name, body, found := bytes.Cut(b, []byte{0})
	if !found {
		return nil, ErrFrame
	}
	kind, known := messages[string(name)]
	if !known {
		return nil, fmt.Errorf("%w: unknown message %q", ErrFrame, name)
	}
	body, held, holds := bytes.Cut(body, []byte{0})
	m := reflect.New(kind).Interface()
	if err := json.Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, kind.Name(), err)
	}
	if !holds {
		return m, nil
	}
	h, ok := m.(holder)
	if !ok || h.files() == nil {
		return nil, fmt.Errorf("%w: %s cannot carry files", ErrFrame, kind.Name())
	}
	files, err := checkpoint.ReadFiles(held)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, kind.Name(), err)
	}
	*h.files() = files
	return m, nil
}
