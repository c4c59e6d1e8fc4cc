package deadletter

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func goldenEntries(t testing.TB) (entries map[string][]byte) {
	text, err := os.ReadFile("testdata/letters-v1")
	if err == nil {
		err = json.Unmarshal(text, &entries)
	}
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

func TestGoldenGroup(t *testing.T) {
	g, err := DecodeGroup(3, goldenEntries(t))
	if err != nil || len(g.Letters) != 1 {
		t.Fatalf("%+v, %v", g, err)
	}
	if l := g.Ledger; l.Topic != 1 || l.Stored != 1 || l.Next != 4 || l.Floor != 1 || l.Inherited["old"] != 2 || g.Marks[Ref{Topic, 3, 1}] != Deleted {
		t.Errorf("%+v, %v", l, g.Marks)
	}
	l := g.Letters[0]
	if l.Ref != (Ref{Stored, 3, 2}) || string(l.Record.Value) != "value" || len(l.Record.Headers) != 1 || l.Fields[HeaderEventTime] != "1234" {
		t.Errorf("%+v", l)
	}
	if source := functions.Ext(l.Ext(), functions.TagCoordinates); len(source) < 12 || string(source[12:]) != "stream[eu]" {
		t.Errorf("coordinates %q", source)
	}
}

func TestARecordsOwnHeadersDoNotAddressItsLetter(t *testing.T) {
	l := Parse(router.Record{Headers: []router.Header{{Key: HeaderFunction, Value: []byte("bank/pay")}, {Key: HeaderCause, Value: []byte("no key")}}})
	if l.Fields[HeaderFunction] != "" || len(l.Record.Headers) != 1 {
		t.Errorf("%+v", l)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(goldenEntries(f)["stored-3-2/0"])
	f.Fuzz(func(t *testing.T, encoded []byte) {
		l, _ := Decode(encoded)
		headers := 0
		for range router.Headers(l.Ext()) {
			headers++
		}
		if headers != len(l.Record.Headers) {
			t.Errorf("%d of %d headers are redriven", headers, len(l.Record.Headers))
		}
	})
}
