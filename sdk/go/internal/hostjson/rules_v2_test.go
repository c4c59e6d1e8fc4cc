//go:build go1.27 && goexperiment.jsonv2

package hostjson

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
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
