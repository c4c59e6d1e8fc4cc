package registry

import (
	"errors"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func recordedV2() *Record {
	r, name := recorded(), functions.TypeName{Namespace: "a", Name: "b"}
	v, positions := &r.Versions[0], []router.Position{{Partition: router.Partition{Ingress: "in", Topic: "t"}, Offset: 7, OnTimeFrom: 9}}
	r.Format, r.Exhausted, r.Sleep = 2, true, &Sleep{Attempt: 4, Quiet: wire.Quiet{Due: 5, Positions: positions}}
	r.From = &Origin{Shadow: &Shadow{LiveUID: "cd34", BaseVersion: 1, Base: v.Job, Next: v.Job, Start: positions}}
	v.ScaledFrom, v.Shadow = 1, &shadow.Target{Round: 1, Checkpoint: 2, Positions: positions, Now: 3, Watermark: 4}
	v.Job.Autoscale, v.Job.After, v.Job.Config = &functions.Autoscale{Max: 2}, []string{"import"}, map[string]string{"k": "v"}
	v.Job.Services = []functions.Service{{ID: "pay", URL: "http://pay.invalid", Concurrency: 2}}
	v.Job.Modules = []functions.Module{{Endpoints: []functions.Endpoint{{Functions: name.AnyName()}}}}
	v.Job.Egresses = []functions.Egress{{Encoding: functions.Encoding{Format: functions.FormatJSON}}}
	v.Job.Ingresses = []functions.Ingress{{
		Watermark: functions.Watermark{OutOfOrderness: time.Second, IdleTimeout: time.Minute},
		Topics:    []functions.IngressTopic{{Steps: []functions.TypeName{name}, Decoding: functions.Decoding{Filter: "true", EventTime: "value"}}},
	}}
	return r
}

func TestTheGoldenRecordOfFormat2IsRead(t *testing.T) {
	golden, err := os.ReadFile("testdata/record-v2")
	if err != nil {
		t.Fatal(err)
	}
	if r, err := Decode(golden); err != nil || !reflect.DeepEqual(r, recordedV2()) {
		t.Errorf("the golden file is %+v, error %v", r, err)
	}
}

func TestFormat3NamesTheFeaturesThatAReaderNeeds(t *testing.T) {
	want := recordedV2()
	want.Versions[0].Job.Ingresses[0].Watermark.FollowClock = true
	want.Format, want.Features = want.format()
	golden, err := os.ReadFile("testdata/record-v3")
	if err != nil {
		t.Fatal(err)
	}
	if r, err := Decode(golden); err != nil || !reflect.DeepEqual(r, want) || r.Format != 3 {
		t.Errorf("the golden file is %+v, error %v", r, err)
	}
	want.Features = append(want.Features, "of-a-later-release")
	later, err := want.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Decode(later); !errors.Is(err, checkpoint.ErrNewer) {
		t.Errorf("an unknown feature: error %v", err)
	}
}

func TestAnOlderReleaseRefusesOnlyRecordsWithNewFeatures(t *testing.T) {
	deleted, reverted := recordedV2(), recordedV2()
	deleted.Deleted, reverted.Versions[0].TakenBack = true, true
	for r, want := range map[*Record]error{recorded(): nil, recordedV2(): checkpoint.ErrNewer, deleted: nil, reverted: nil} {
		b, err := r.Encode()
		if err == nil {
			_, _, err = checkpoint.OpenText(recordWord, 1, b)
		}
		if !errors.Is(err, want) {
			t.Errorf("%s: error %v, want %v", b, err, want)
		}
	}
}
