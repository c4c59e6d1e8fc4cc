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

func TestFloatKeysAndStrictNames(t *testing.T) {
	type outer struct {
		ID   float64 `json:",case:strict"`
		Keys map[float64]int
	}
	for text, want := range map[string]string{
		`{"id":1790000000000000001,"Keys":{"1.5":1}}`: "",
		`{"ID":1790000000000000001}`:                  "at $.ID",
		`{"Keys":{"1790000000000000001":1}}`:          "at $.Keys.1790000000000000001",
	} {
		for _, c := range withAndWithoutHost[outer]() {
			wantChange(t, want, func(exact bool) error { _, err := Decode[outer](c, []byte(text), exact); return err })
		}
	}
}
