package held

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

const goldenLink = "\x07\x00\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x80" + "\x02\x00" + "\x03payann"

func TestStoredLinkIsReadable(t *testing.T) {
	want := Link{Request: 7, Credit: FullCredit, Function: 2, Token: []byte("pay"), Key: []byte("ann")}
	if got, _ := LinkOf(functions.AppendExt(nil, 60, []byte(goldenLink))); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzLink(f *testing.F) {
	f.Add([]byte(goldenLink))
	f.Add([]byte(goldenLink[:20]))
	f.Fuzz(func(t *testing.T, value []byte) {
		ext := functions.AppendExt(nil, tags.Link, value)
		if link, ok := LinkOf(ext); ok && !bytes.Equal(link.Append(nil), ext) {
			t.Errorf("%q decodes as %+v, which encodes differently", value, link)
		}
	})
}
