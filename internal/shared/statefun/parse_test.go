package statefun_test

import (
	"encoding/json"
	"testing"

	"github.com/weir-run/weir/internal/shared/statefun"
)

func TestAValueThatIsNotJSONNeedsItsEncodingNamed(t *testing.T) {
	v := statefun.Value{Type: []byte("t/Status"), Bytes: []byte("open")}
	for text, want := range map[string]string{"text:paid": "paid", "base64:AAE=": "\x00\x01", "paid": "", `"paid"`: "", "1234": ""} {
		if got, err := v.Parse([]byte(text), false); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestAnEditedValueReadsBackAsWritten(t *testing.T) {
	const primitive = "io.statefun.types/"
	for _, c := range []struct {
		kind      string
		old       []byte
		good, bad string
	}{
		{primitive + "string", nil, `" é "`, "null"},
		{primitive + "int", nil, "-7", "2147483648"},
		{primitive + "double", nil, "0.1", "x"},
		{"t/Cart", nil, `{"n":1}`, "{"},
		{"t/Cart", []byte("[]"), `"AAE="`, "AAE="},
	} {
		v := statefun.Value{Type: []byte(c.kind), Bytes: c.old}
		_, err := v.Parse([]byte(c.bad), true)
		if err == nil {
			t.Errorf("%s accepts %s", c.kind, c.bad)
		}
		v.Bytes, err = v.Parse([]byte(c.good), true)
		if got, _ := json.Marshal(v.Readable()); err != nil || string(got) != c.good {
			t.Errorf("%s: %s reads back as %s, %v", c.kind, c.good, got, err)
		}
	}
}
