package redisio

import (
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/weir-run/weir/functions"
)

// Release 0aea85b1 wrote the file.
func TestStoredPositionIsReadable(t *testing.T) {
	c := &Config{Ingress: functions.Ingress{ID: "in", Topics: []functions.IngressTopic{{Topic: "orders"}}}}
	stored, err := os.ReadFile("testdata/positions-v1")
	if err = errors.Join(err, json.Unmarshal(stored, &c.Positions)); err != nil {
		t.Fatal(err)
	}
	want := cursor{last: entryID{900, 2}, offset: 7, counted: entryID{800, 1}}
	if got := newStream(c, 0).start.Load(); got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
