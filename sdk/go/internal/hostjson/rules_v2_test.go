//go:build go1.27 && goexperiment.jsonv2

package hostjson

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"testing"
)

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, s.cents) }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &s.cents)
}

func (s *streamedByte) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, int(*s)+1)
}

func (s *streamedIn) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	text, err := d.ReadValue()
	*s = streamedIn(len(text))
	return err
}

func TestChangesAreFoundUnderTheOptionEmbed(t *testing.T) {
	type outer struct {
		Inner  struct{ Value float64 } `json:",embed"`
		Others map[string]float64      `json:",embed"`
	}
	for _, name := range []string{"Value", "other"} {
		for _, c := range withAndWithoutHost[outer]() {
			wantChange(t, "at $."+name, func(exact bool) error {
				_, err := Decode[outer](c, []byte(`{"`+name+`":1790000000000000001}`), exact)
				return err
			})
		}
	}
}
