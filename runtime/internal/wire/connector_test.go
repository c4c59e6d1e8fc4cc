package wire

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestMain(m *testing.M) {
	functions.RegisterConnectorKind(&functions.ConnectorKind{
		Name: "weir.test/feed", Role: functions.IngressRole, Uses: func(functions.Connector, *functions.Dependencies) {},
	})
	m.Run()
}

func TestRegisteredKindIsAFeature(t *testing.T) {
	v := &Version{Job: functions.Job{Ingresses: []functions.Ingress{{Settings: &functions.ConnectorSettings{Kind: "weir.test/feed"}}}}}
	if got := v.Features(); !slices.Equal(got, []string{"weir.test/feed"}) {
		t.Errorf("the job record would require %v", got)
	}
	if cause := (&Peer{Level: 1}).cannotRun(v, nil); !strings.Contains(cause, "weir.test/feed") {
		t.Errorf("an older release: %q", cause)
	}
	if cause := (&Peer{Level: 1, Features: SupportedFeatures()}).cannotRun(v, nil); cause != "" {
		t.Errorf("this release: %q", cause)
	}
}

// Keys are part of lane IDs, which are stored in manifests and at the destinations.
func TestClusterKeysNeverChange(t *testing.T) {
	for want, c := range map[string]functions.Cluster{
		"823f8241": {Address: "embedded"},
		"6ef35df3": {Address: "db", Settings: &functions.ConnectorSettings{Kind: "k", ID: "out", Values: map[string]string{"user": "ann"}}},
	} {
		if got := ClusterKey(c); got != want {
			t.Errorf("the key of %s is %s, want %s", c.Address, got, want)
		}
	}
}

func TestSharedOutputIsKeptOffOlderTaskManagers(t *testing.T) {
	m := &checkpoint.Manifest{Sent: true, Lanes: []checkpoint.Lane{{Carries: []string{"a", "b"}}}}
	older := &Peer{Level: 1}
	if cause := older.cannotRun(&Version{}, m); cause != "" {
		t.Errorf("without pending output: %s", cause)
	}
	m.Lanes[0].Outboxes = []checkpoint.Outbox{{Number: 1}}
	if cause := older.cannotRun(&Version{}, m); !strings.Contains(cause, FeatureSharedTransactions) {
		t.Errorf("got %q, want a refusal", cause)
	}
}
