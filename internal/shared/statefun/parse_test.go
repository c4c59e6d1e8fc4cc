package statefun_test

import (
	"encoding/json"
	"testing"

	"github.com/weir-run/weir/internal/shared/statefun"
)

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
		{"t/Model", []byte{0xff}, `"AAE="`, "{}"},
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
