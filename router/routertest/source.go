package routertest

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Source is any replayable input, such as files, streams or a topic.
type Source struct {
	Open OpenIngress
	// Create makes an empty input with the given number of partitions.
	Create func(t *testing.T, partitions int) functions.Ingress
	// Append adds the records' values to their partitions.
	Append func(t *testing.T, in *functions.Ingress, records []Record)
	// Delete removes the input. It may be nil if the caller tests lost input itself.
	Delete func(t *testing.T, in *functions.Ingress)
}

const (
	sourcePartitions = 3
	sourceRecords    = 1800 // more than one batch per partition
)

// TestSource runs the part of the ingress suite that needs no Kafka features.
func TestSource(t *testing.T, s Source) {
	t.Run("RecordsComeOnceInOrderAcrossRestartsAndRescales", s.resume)
	t.Run("StartPositionsReplayEverything", s.replay)
	t.Run("OnlyBoundedInputEnds", s.end)
	if s.Delete != nil {
		t.Run("LostInputIsAnError", s.lost)
	}
}

func (s Source) filled(t *testing.T) IngressSetup {
	in := s.Create(t, sourcePartitions)
	s.Append(t, &in, numbered(0, sourceRecords, sourcePartitions))
	return IngressSetup{Ingress: in, Tasks: 1}
}

func (s Source) start(t *testing.T, setup IngressSetup) *reading {
	t.Helper()
	in, err := s.Open(setup)
	r := start(t, in, err)
	r.settled()
	return r
}

// checkpoint stops the ingress, and returns its positions as a manifest restores them.
func (r *reading) checkpoint() (restored []router.Position) {
	r.t.Helper()
	stored, err := json.Marshal(r.positions())
	if err := errors.Join(err, json.Unmarshal(stored, &restored)); err != nil {
		r.t.Fatal(err)
	}
	r.stop()
	return restored
}

func (s Source) resume(t *testing.T) {
	setup := s.filled(t)
	var got []Record
	for _, setup.Tasks = range []int{1, 2, sourcePartitions + 1} {
		var positions []router.Position
		for setup.Task = range setup.Tasks {
			r := s.start(t, setup)
			if len(r.positions()) > 0 {
				got = append(got, r.collect(100)...)
			}
			positions = append(positions, r.checkpoint()...)
		}
		if len(positions) != sourcePartitions {
			t.Fatalf("%d tasks own %v, want each partition once", setup.Tasks, positions)
		}
		setup.Positions, setup.Started = positions, true
	}
	setup.Task, setup.Tasks = 0, 1
	r := s.start(t, setup)
	got = append(got, r.collect(sourceRecords-len(got))...)
	r.stop()
	wantValues(t, got, 0, sourceRecords)
	var offsets [sourcePartitions][]int64
	for _, record := range got {
		n, _ := strconv.Atoi(string(record.Value)) // checked by wantValues
		before := offsets[n%sourcePartitions]
		if n/sourcePartitions != len(before) || len(before) > 0 && record.Offset <= slices.Max(before) {
			t.Fatalf("record %d at offset %d follows the offsets %v", n, record.Offset, before)
		}
		offsets[n%sourcePartitions] = append(before, record.Offset)
	}
}

func (s Source) replay(t *testing.T) {
	setup := s.filled(t)
	setup.Positions, setup.Started = s.start(t, setup).checkpoint(), true
	for range 2 {
		r := s.start(t, setup)
		wantValues(t, r.collect(sourceRecords), 0, sourceRecords)
		r.stop()
	}
}

func (s Source) end(t *testing.T) {
	setup := s.filled(t)
	r := s.start(t, setup)
	if r.Done() {
		t.Fatal("done before the first record")
	}
	r.collect(sourceRecords)
	s.Append(t, &setup.Ingress, numbered(0, 5, sourcePartitions))
	bounded := setup.Ingress.Bounded != nil
	if !bounded {
		wantValues(t, r.collect(5), 0, 5)
	}
	for bounded && !r.Done() {
		wantValues(t, copied(r.poll()), 0, 0)
	}
	setup.Positions, setup.Started = r.checkpoint(), true
	if r = s.start(t, setup); r.Done() != bounded {
		t.Errorf("after a restart, Done is %v", !bounded)
	}
	r.stop()
}

func (s Source) lost(t *testing.T) {
	setup := s.filled(t)
	r := s.start(t, setup)
	r.collect(1)
	setup.Positions, setup.Started = r.checkpoint(), true
	s.Delete(t, &setup.Ingress)
	in, err := s.Open(setup)
	if err = start(t, in, err).failure(); !errors.Is(err, router.ErrTopicGone) && !errors.Is(err, router.ErrUnreadable) {
		t.Errorf("got %v, want ErrTopicGone or ErrUnreadable", err)
	}
}

// source runs TestSource on topics.
func (s ingressSuite) source(t *testing.T) {
	TestSource(t, Source{
		Open: s.open,
		Create: func(t *testing.T, partitions int) functions.Ingress {
			name := topicName(t, "in")
			s.w.Create(t, name, partitions)
			return oneTopic(name)
		},
		Append: func(t *testing.T, in *functions.Ingress, records []Record) {
			s.w.Write(t, in.Topics[0].Topic, records...)
		},
	})
}
