package checkpoint_test

import (
	"reflect"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAManifestWithPagedMapsHasFormat4(t *testing.T) {
	for name, m := range map[string]*checkpoint.Manifest{"manifest-v4": full(1), "manifest-v4-inline": inlined(t, 1)} {
		log, _ := begin(t, &checkpoint.MemoryStorage{})
		m.PagedMaps = true
		if err := log.Append(t.Context(), m); err != nil || m.Format != 4 {
			t.Fatalf("format %d, error %v", m.Format, err)
		}
		b, err := checkpoint.EncodeManifest(m)
		if err != nil {
			t.Fatal(err)
		}
		golden(t, name, b)
		if got, err := checkpoint.DecodeManifest(b); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%s: decoded %+v, error %v", name, got, err)
		}
	}
}

func TestAManifestWithSharedOutputHasFormat5(t *testing.T) {
	log, _ := begin(t, &checkpoint.MemoryStorage{})
	m := full(1)
	m.Lanes[0].Carries, m.SavedLanes = []string{m.Lanes[0].Cluster, "other"}, []checkpoint.Lane{{ID: "saved", Cookie: []byte{1}}}
	if err := log.Append(t.Context(), m); err != nil || m.Format != 5 {
		t.Fatalf("format %d, error %v", m.Format, err)
	}
	b, err := checkpoint.EncodeManifest(m)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "manifest-v5", b)
	if got, err := checkpoint.DecodeManifest(b); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decoded %+v, error %v", got, err)
	}
}

func TestAManifestWithTheCodeOfRunsHasFormat6(t *testing.T) {
	log, _ := begin(t, &checkpoint.MemoryStorage{})
	m := full(1)
	flow := functions.TypeName{Namespace: "t", Name: "flow"}
	m.Code = []checkpoint.RunCode{
		{ID: 3, Workflow: flow, Digest: "sha256:aa", Index: 1, Edition: 2, Unmarked: true, RunCount: checkpoint.RunCount{Runs: 7, Until: 9}},
		{ID: 1<<64 - 1, Workflow: flow, Digest: "sha256:bb", Edition: 3, Current: true},
	}
	if err := log.Append(t.Context(), m); err != nil || m.Format != 6 {
		t.Fatalf("format %d, error %v", m.Format, err)
	}
	b, err := checkpoint.EncodeManifest(m)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "manifest-v6", b)
	if got, err := checkpoint.DecodeManifest(b); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decoded %+v, error %v", got, err)
	}
}

// Release 0.6.0 refuses a manifest after format 6, and a savepoint with a fact that it does not know.
func TestWindowTransfersNeedFormat7AndAFactInASavepoint(t *testing.T) {
	log, _ := begin(t, &checkpoint.MemoryStorage{})
	m := full(1)
	m.WindowTransfers = true
	if err := log.Append(t.Context(), m); err != nil || m.Format != 7 {
		t.Fatalf("format %d, error %v", m.Format, err)
	}
	b, err := checkpoint.EncodeManifest(m)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "manifest-v7", b)
	if got, err := checkpoint.DecodeManifest(b); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decoded %+v, error %v", got, err)
	}
	golden(t, "savepoint-v3-transfers", describe(t, &checkpoint.MemoryStorage{}, &checkpoint.Manifest{Number: 7, KeyGroups: 16, WindowTransfers: true}))
}
