package cdc

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
)

func TestStoredPositionOpens(t *testing.T) {
	for _, name := range []string{"position-1.json", "position-1-lineage.json"} {
		golden, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		state := router.State(strings.TrimSpace(string(golden)))
		if p, err := decodePosition(state); err != nil || p.encode() != state {
			t.Errorf("got %s, %v", p.encode(), err)
		}
	}
	for _, state := range []router.State{"", `{"format":2}`} {
		if _, err := decodePosition(state); !errors.Is(err, router.ErrStart) {
			t.Errorf("%q: got %v, want ErrStart", state, err)
		}
	}
}

func FuzzKeysAreThoseOfFormatDebezium(f *testing.F) {
	for _, seed := range []string{"ann", "<a&b>\u2028é", "\"\\\b\f\n\x01\x7f", "7"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if text == "" || !utf8.ValidString(text) {
			return
		}
		decoder, err := format.NewDecoder(&functions.IngressTopic{Decoding: functions.Decoding{Format: functions.FormatDebezium}}, functions.Invalid{MaxBytes: 1 << 20}, nil)
		if err != nil {
			t.Fatal(err)
		}
		fields := []field{{0, []byte(`"a"`), appendString}, {1, []byte(`"b"`), appendNumber}}
		for _, key := range []map[string]any{{"a": text}, {"a": text, "b": -7}} {
			encoded, _ := json.Marshal(key)
			want, err := decoder.Decode(t.Context(), router.Record{Key: encoded, Value: []byte(`{"op":"c"}`)})
			r := relation{key: []int{0}, address: fields[:len(key)]}
			if got := r.appendKey(nil, row{[]byte(text), []byte("-7")}); err != nil || string(got) != string(want.Key) {
				t.Errorf("%s: got %s, want %v, %v", encoded, got, want, err)
			}
		}
	})
}

func FuzzServerInputDoesNotPanic(f *testing.F) {
	for _, seed := range []string{"\x00\x00\x00\x01K\x00\x01nN\x00\x02ut\x00\x00\x00\x017", "\x00\x00\x00\x01N\x00\x01t\xff\xff\xff\xff", `{{"a\"",NULL},"\`, "2024-05-01 "} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var c rowChange
		if err := c.parse(data); err == nil {
			c.restore()
		} else if !errors.Is(err, errMalformed) {
			t.Error(err)
		}
		for _, encode := range encoders {
			arrayOf(encode, ',')(encode(nil, data), data)
		}
	})
}
