package registry

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestKafkaOwnerOutlivesTheTombstone(t *testing.T) {
	golden, err := os.ReadFile("testdata/retired-v1")
	if err != nil {
		t.Fatal(err)
	}
	for _, age := range []time.Duration{0, TombstoneRetention} {
		g, r, _ := saved(t)
		check := func(when, want string) {
			if got, err := g.KafkaOwner(t.Context(), "job"); got != want || err != nil {
				t.Errorf("age %v, %s: got %q, %v; want %q", age, when, got, err, want)
			}
		}
		check("without Kafka", "")
		r.Versions, r.Deleted, r.DeletedAt = make([]Version, 1), true, time.Now().Add(-age)
		r.Versions[0].Job = functions.Job{Namespace: "red", Egresses: []functions.Egress{{}}}
		if err := errors.Join(g.Save(t.Context(), r), g.Remove(t.Context(), r.Tombstone())); err != nil {
			t.Fatal(err)
		}
		check("deleted", "red")
		makeAgain(t, g)
		check("created again without Kafka", "red")
		if got, err := g.bytes(t.Context(), "retired/job"); !bytes.Equal(got, golden) {
			t.Errorf("the file is %q, %v; want %q", got, err, golden)
		}
	}
}

// An older release would not find a qualified job by its name, and would deploy a second one.
func TestAQualifiedRecordNeedsItsFeature(t *testing.T) {
	golden, err := os.ReadFile("testdata/record-v3-qualified")
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(golden)
	if err != nil {
		t.Fatal(err)
	}
	if format, features := r.format(); r.Name != "orders@red" || format != 3 || !slices.Contains(features, "qualified-names") {
		t.Errorf("job %s has format %d and features %v", r.Name, format, features)
	}
}
