package hostjson

import (
	"encoding"
	"fmt"
	"net/netip"
	"testing"
)

// Go 1.26 and Go 1.27 call different methods of these types.
type (
	appender        uint8
	pointerAppender int
	appendingString string
	twoParsers      int
	overridden      struct{ netip.Addr } // inherits AppendText
	streamed        struct{ cents int64 }
	streamedByte    uint8
	streamedIn      int
)

var withNewerMethods = []any{
	appender(1), pointerAppender(2), appendingString("a"), twoParsers(3), overridden{}, streamed{4}, streamedByte(5), streamedIn(6),
}

func (a appender) AppendText(b []byte) ([]byte, error)         { return fmt.Append(b, "a", uint8(a)), nil }
func (a *pointerAppender) AppendText(b []byte) ([]byte, error) { return append(b, "appended"...), nil }
func (a pointerAppender) MarshalText() ([]byte, error)         { return fmt.Append(nil, "m", int(a)), nil }
func (a appendingString) AppendText(b []byte) ([]byte, error)  { return append(b, a+"!"...), nil }
func (p *twoParsers) UnmarshalJSON(b []byte) error             { *p = twoParsers(-len(b)); return nil }
func (p *twoParsers) UnmarshalText(b []byte) error             { *p = twoParsers(len(b)); return nil }
func (overridden) MarshalText() ([]byte, error)                { return []byte("::2"), nil }

func TestRulesThatDependOnTheGoRelease(t *testing.T) {
	forget = true
	same[struct{ Balance streamed }](t, []byte(`{"Balance":100}`))
	same[struct{ Bytes []streamedByte }](t, []byte(`{"Bytes":[1,2]}`))
	same[map[twoParsers]overridden](t, []byte(`{"abc":"::1"}`))
	same[struct {
		left
		LEFT int
	}](t, []byte(`{"left":1}`))
	same[struct {
		ID   string
		Rest map[string]any `json:",embed"`
	}](t, []byte(`{"ID":"a","plan":"pro"}`))
	for range 2 { // the second time, the host knows the dynamic types
		sameEncoding(t, withNewerMethods)
		sameEncoding(t, []encoding.TextAppender{nil, appender(1), (*pointerAppender)(nil)})
	}
}
