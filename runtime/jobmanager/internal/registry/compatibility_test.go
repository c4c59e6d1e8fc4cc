package registry

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestVersionsOf020AreRecognized(t *testing.T) {
	// Each letter is the key expression of a version. It becomes a capital with the rules of 0.2.0.
	for name, c := range map[string]struct {
		record Record
		first  int
		want   string
	}{
		"written by 0.2.0":          {Record{}, 1, "AB"},
		"rewritten by 0.3.0":        {Record{Writer: "w"}, 1, "AB"},
		"created by 0.3.0":          {Record{Namespaced: true}, 1, "ab"},
		"deployed again by 0.3.0":   {Record{Trail: []int{2, 3, 4}}, 1, "ABcb"},
		"rescaled by 0.3.0":         {Record{Trail: []int{1, 2, 3, 4}}, 1, "AAAb"},
		"rolled back and rescaled":  {Record{Trail: []int{1, 3}}, 1, "AbA"},
		"the old versions are gone": {Record{Trail: []int{5, 6}}, 5, strings.Repeat("a", keptVersions)},
	} {
		r := c.record
		for i, key := range strings.ToLower(c.want) {
			job := functions.Job{Parallelism: i, Webhooks: []functions.Webhook{{Decoding: functions.Decoding{Key: string(key)}}}}
			r.Versions = append(r.Versions, Version{Version: wire.Version{Number: c.first + i, Job: job}})
		}
		r.inferCompatibility()
		got := ""
		for _, v := range r.Versions {
			d := v.Job.Webhooks[0].Decoding
			if d.Compatibility == functions.Release020 {
				d.Key = strings.ToUpper(d.Key)
			}
			got += d.Key
		}
		if format, _ := r.format(); got != c.want || format != 2 {
			t.Errorf("%s: got %s in format %d, want %s in format 2", name, got, format, c.want)
		}
	}
}

func TestOnlyVersionsOf030GetItsRules(t *testing.T) {
	version := wire.Version{Job: functions.Job{Webhooks: []functions.Webhook{{Decoding: functions.Decoding{Key: "a"}}}}}
	r := Record{Namespaced: true, Versions: []Version{{Version: version}, {Version: version, KnowsCompatibility: true}}}
	r.inferCompatibility()
	for i, want := range []string{functions.Release030, ""} {
		if v := &r.Versions[i]; v.Job.Webhooks[0].Compatibility != want || len(v.Features()) > 0 {
			t.Errorf("version %d has the rules %q and the features %q, want %q and none", i, v.Job.Webhooks[0].Compatibility, v.Features(), want)
		}
	}
}

func TestRulesThatReleaseFourInferredBelongToTheJob(t *testing.T) {
	job := functions.Job{Webhooks: []functions.Webhook{{Decoding: functions.Decoding{Key: "a", Compatibility: functions.Release030}}}}
	r := Record{Versions: []Version{{Version: wire.Version{Job: job, InferredCompatibility: functions.Release030}, KnowsCompatibility: true}}}
	r.inferCompatibility()
	if v := &r.Versions[0]; v.Job.Compatibility != functions.Release030 || len(v.Features()) > 0 {
		t.Errorf("the job has the rules %q and the features %q", v.Job.Compatibility, v.Features())
	}
}

func TestExplicitCompatibilityNeedsItsFeature(t *testing.T) {
	r := recordedV2()
	r.Versions[0].Job = *r.Versions[0].Job.WithCompatibility(functions.Release020)
	r.inferCompatibility()
	if _, features := r.format(); strings.Join(features, ",") != "compatibility" {
		t.Errorf("features %q", features)
	}
}
