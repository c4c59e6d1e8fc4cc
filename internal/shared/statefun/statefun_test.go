package statefun

import (
	"encoding/json"
	"reflect"
	"testing"
)

// Checkpoints hold these bytes, so they must stay readable.
const storedValues = "\x01n\x16io.statefun.types/long\x00\x00" + "\x04cart\x06a/Cart\x02{}\xe8\x07"

func TestStoredValues(t *testing.T) {
	var v Values
	want := Values{{[]byte("n"), []byte("io.statefun.types/long"), []byte{}, 0}, {[]byte("cart"), []byte("a/Cart"), []byte("{}"), 1000}}
	if err := v.Decode([]byte(storedValues), 999); err != nil || !reflect.DeepEqual(v, want) || string(v.Append(nil)) != storedValues {
		t.Fatalf("got %v, %v", v, err)
	}
	if err := v.Apply(nil, nil, 999); err != nil || !reflect.DeepEqual(v, want) {
		t.Errorf("a call changed unregistered values: %v, %v", v, err)
	}
	if err := v.AddTo(new(Request), Schema{{Name: []byte("n"), Type: []byte("a/Other")}}); err == nil {
		t.Error("a value was sent as another type")
	}
	if err := v.Decode([]byte(storedValues), 1000); err != nil || !reflect.DeepEqual(v, want[:1]) {
		t.Errorf("after the expiry: %v, %v", v, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(storedValues))
	f.Add([]byte("\xa2\x06\x0d\x0a\x07\x12\x05count\x1a\x00\x12\x00"))
	f.Add([]byte("\xaa\x06\x0c\x0a\x0a\x0a\x01n\x12\x05\x08\x02\x10\x88\x27"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var r Response
		if r.Decode(b) == nil && r.Incomplete && len(r.Ops)+len(r.Mutations) > 0 {
			t.Error("an incomplete response has effects")
		}
		var v, again Values
		if v.Decode(b, 0) != nil {
			return
		}
		if err := again.Decode(v.Append(nil), 0); err != nil || !reflect.DeepEqual(v, again) {
			t.Errorf("%v became %v, %v", v, again, err)
		}
		for i := range v {
			if _, err := json.Marshal(v[i].Readable()); err != nil {
				t.Error(err)
			}
		}
	})
}
