package checkpoint_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAManifestKeepsWarningsChainsAndLateRecords(t *testing.T) {
	m := full(1)
	m.Warnings = checkpoint.Warnings{{
		Warning: functions.Warning{Code: "late-dropped", Subject: "shop/minute", Text: "a late message was dropped"}, Checkpoint: 1, Time: time.Unix(1, 0).UTC(),
	}}
	m.PausedRuns = new(int64(2))
	m.Letters = []checkpoint.LetterCount{{Late: 3, LateBytes: 400}}
	m.Totals = &checkpoint.Totals{LateNotKept: map[string]uint64{"shop/minute": 5}}
	m.EventTime = &checkpoint.EventTime{Chains: checkpoint.Chains{
		{Kind: checkpoint.ChainAdded, From: "shop/minute", Until: 4},
		{Kind: checkpoint.ChainEdition, From: "shop/minute", Number: 1, Until: 5},
		{Kind: checkpoint.ChainExpired, From: "shop/minute", Lag: 1, Until: 3},
		{Kind: checkpoint.ChainFailed, From: "shop/minute", Until: 2, Program: "ab"},
		{Kind: checkpoint.ChainTainted, From: "shop/minute", To: "shop/relay", Until: 2, Program: "ab"},
		{Kind: checkpoint.ChainWaits, From: "shop/minute", To: "shop/hour", Lag: 6, Until: 7},
	}}
	log, _ := begin(t, &checkpoint.MemoryStorage{})
	if err := log.Append(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	b, err := checkpoint.EncodeManifest(m)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "manifest-warnings", b)
	if got, err := checkpoint.DecodeManifest(b); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decoded %+v, error %v", got, err)
	}
}
