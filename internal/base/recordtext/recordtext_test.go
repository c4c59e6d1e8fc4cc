package recordtext_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/weir-run/weir/internal/base/recordtext"
)

func FuzzPrintedKeysDecodeToThemselves(f *testing.F) {
	for _, key := range []string{"", "ann", "/", "\x00\x00\x00\xc9", "a\nb", "a ", `"ann"`, `"\x00"`, "\ufffd\xff", "\u202e"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		text := recordtext.FormatKey(key)
		if got, err := recordtext.Auto.Decode(text); err != nil || got != key || !recordtext.Printable(text) {
			t.Errorf("%q is printed as %s and decoded as %q, %v", key, text, got, err)
		}
		document, err := json.Marshal(recordtext.Bytes(key))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := recordtext.JSON.Decode(string(document)); err != nil || got != key {
			t.Errorf("%q is printed as %s and decoded as %q, %v", key, document, got, err)
		}
	})
}

func TestOrdinaryKeysAndJSONStringsAreLiteral(t *testing.T) {
	for _, key := range []string{"new york", "Zoë", `"ann"`, `"a\nb"`, `"\u0000"`, `"C:\\x41"`, `\x00`, `{"id":1}`, "50%25"} {
		if got, err := recordtext.Auto.Decode(key); err != nil || got != key || recordtext.FormatKey(key) != key {
			t.Errorf("%s is printed as %s and decoded as %q, %v", key, recordtext.FormatKey(key), got, err)
		}
	}
}

var lineCases = []struct{ in, keyField, want string }{
	{"ann 5\n\nbob  two words \n", "", `1 "ann"="5" 3 "bob"="two words" `},
	{"\ufeffann 5\r\nbob 6\rcy 7", "", `1 "ann"="5" 2 "bob"="6" 3 "cy"="7" `},
	{"\xff\xfea\x00 \x005\x00\r\x00\n\x00", "", `1 "a"="5" `},
	{"new york\t5\n" + `"\x00\xc9" 6`, "", `1 "new york"="5" 2 "\x00\xc9"="6" `},
	{`{"key": 9007199254740993, "value": {"a": 1.0}}`, "", `1 "9007199254740993"="{\"a\":1.0}" `},
	{`{"offset":1,"key":{"base64":"/w=="},"value":""}`, "", `1 "\xff"="" `},
	{`{"id": 7, "qty": 2}`, "id", `1 "7"="{\"id\": 7, \"qty\": 2}" `},
	{`{"qty": 2}`, "id", `line 1: key field "id" is missing`},
	{`{"key":"ann"}`, "", `line 1: "key" and "value" are required`},
	{`{"key":"ann","vaule":1}`, "", `line 1: unknown field "vaule"`},
	{`[{"key":"ann","value":1}]`, "", "line 1: not a JSON object"},
	{"my orders\n{\"key\": 1}", "", "line 2: looks like JSON"},
	{"ann,5", "", `line 1: "ann,5" has no value`},
	{`"new york" 5`, "", "line 1: the key contains a space"},
	{"Zo\xeb 5", "", "line 1: not UTF-8"},
}

func TestLinesAreParsedOrRejectedWithTheirNumber(t *testing.T) {
	for _, c := range lineCases {
		got := ""
		lines := recordtext.Lines{Format: recordtext.DetectFormat, KeyField: c.keyField}
		err := lines.Each(iotest.OneByteReader(strings.NewReader(c.in)), func(r recordtext.Record) error {
			got += fmt.Sprintf("%d %q=%q ", r.Line, r.Key, r.Value)
			return nil
		})
		if err == nil && got != c.want || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%q: got %s, %v; want %s", c.in, got, err, c.want)
		}
	}
}

func FuzzOnlyNullIsATombstone(f *testing.F) {
	for _, c := range lineCases {
		f.Add(c.in)
	}
	f.Fuzz(func(t *testing.T, in string) {
		err := recordtext.Lines{Format: recordtext.DetectFormat}.Each(strings.NewReader(in), func(r recordtext.Record) error {
			if r.Value == nil && !strings.Contains(strings.ReplaceAll(in, "\x00", ""), "null") {
				t.Errorf("line %d became a tombstone", r.Line)
			}
			return nil
		})
		if err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("the error names no line: %v", err)
		}
	})
}
