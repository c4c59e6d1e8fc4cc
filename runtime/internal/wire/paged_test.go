package wire

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestOneOlderPeerDisablesPagedMaps(t *testing.T) {
	h := &Host{routes: map[string]*link{"tm1": {peer: Peer{Features: SupportedFeatures()}}, "tm2": {peer: Peer{Level: 1}}}}
	if h.allSupport(FeaturePagedMaps) {
		t.Error("the older peer was ignored")
	}
	if delete(h.routes, "tm2"); !h.allSupport(FeaturePagedMaps) {
		t.Error("the feature is off after the older peer has left")
	}
}

func TestOneOlderEndpointOfANetworkDisablesPagedMaps(t *testing.T) {
	n := NewNetwork()
	n.Lacks = func(endpoint, _ string) bool { return endpoint == "older" }
	current, older := n.Join("current"), n.Join("older")
	if current.AllSupport(FeaturePagedMaps) {
		t.Error("the older endpoint was ignored")
	}
	n.Leave(older)
	if !current.AllSupport(FeaturePagedMaps) {
		t.Error("the feature is off after the older endpoint has left")
	}
}

func TestPagedMapsAreKeptOffOlderTaskManagers(t *testing.T) {
	older, current := &Peer{Level: 1}, &Peer{Level: 1, Features: SupportedFeatures()}
	flat, paged := &Deploy{Manifest: &checkpoint.Manifest{}}, &Deploy{Manifest: &checkpoint.Manifest{PagedMaps: true}}
	if older.refuse(flat) != nil || current.refuse(paged) != nil {
		t.Error("a TaskManager that can read the state was refused")
	}
	if failed, ok := older.refuse(paged).(*Failed); !ok || !strings.Contains(failed.Error, "paged-maps") {
		t.Errorf("got %+v, want a refusal", failed)
	}
}

func TestInheritedErasuresAreKeptOffOlderTaskManagers(t *testing.T) {
	older, current := &Peer{Level: 1, Features: []string{FeatureRestore}}, &Peer{Level: 1, Features: SupportedFeatures()}
	own, inherited := &Deploy{Manifest: &checkpoint.Manifest{Restored: 5}}, &Deploy{Manifest: &checkpoint.Manifest{Restored: erased.InheritedRestore}}
	if older.refuse(own) != nil || current.refuse(inherited) != nil {
		t.Error("a TaskManager that can read the erasures was refused")
	}
	if failed, ok := older.refuse(inherited).(*Failed); !ok || !strings.Contains(failed.Error, "saved-erasures") {
		t.Errorf("got %+v, want a refusal", failed)
	}
}

func TestWindowTransfersAreKeptOffOlderTaskManagers(t *testing.T) {
	older, current := &Peer{Level: 1}, &Peer{Level: 1, Features: SupportedFeatures()}
	d := &Deploy{Manifest: &checkpoint.Manifest{WindowTransfers: true}}
	if failed, ok := older.refuse(d).(*Failed); !ok || !strings.Contains(failed.Error, "window-transfers") || current.refuse(d) != nil {
		t.Errorf("got %+v, want a refusal of only the older one", failed)
	}
}
