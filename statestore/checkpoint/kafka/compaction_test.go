package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/checkpointtest"
	"github.com/weir-run/weir/statestore/checkpoint/kafka"
)

const (
	seeds = 25
	steps = 100
	// immortal is longer than any test.
	immortal = 1 << 30
)

func TestATopicInMemoryMeetsTheContract(t *testing.T) {
	checkpointtest.Run(t, func(t *testing.T) checkpoint.Storage {
		log := &topic{random: rand.New(rand.NewPCG(1, 1))}
		return start(t, log)
	})
}

// member is a process that works with a storage.
type member struct {
	*kafka.Storage
	*process
}

func start(t *testing.T, log *topic) *member {
	t.Helper()
	m := &member{process: &process{topic: log, life: immortal}}
	var err error
	if m.Storage, err = kafka.Open(t.Context(), m.process); err != nil {
		t.Fatal(err)
	}
	return m
}

// model holds the expected contents of the storage, for sequential calls.
type model struct {
	*testing.T
	log       *topic
	random    *rand.Rand
	processes []*member
	files     map[string]string
}

// Several processes work on a few names, while some are killed mid-call, others sleep, and the log
// is compacted. After each step, an old or new process must agree with the model.
func TestProcessesAgreeHoweverTheLogIsCompacted(t *testing.T) {
	for seed := range uint64(seeds) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 2))
			m := &model{T: t, log: &topic{random: random}, random: random, files: map[string]string{}}
			for range 3 {
				m.processes = append(m.processes, start(t, m.log))
			}
			for step := range steps {
				m.step()
				if t.Failed() {
					t.Fatalf("seed %d, step %d", seed, step)
				}
			}
			m.nothingIsLeft()
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		})
	}
}

func (m *model) step() {
	name := fmt.Sprint("a/", m.random.IntN(4))
	n, killed := m.random.IntN(len(m.processes)), m.random.IntN(4) == 0
	storage := m.processes[n]
	if killed { // keeps its index, which may be stale
		storage.life, storage.taken = 1+m.random.IntN(4), m.random.IntN(2) == 0
		m.processes[n] = start(m.T, m.log)
	}
	switch m.random.IntN(8) {
	case 0, 1, 2:
		m.create(storage, name, killed)
	case 3, 4:
		m.delete(storage, name, killed)
	case 5:
		time.Sleep(time.Duration(m.random.Int64N(int64(2 * retention))))
	default:
		time.Sleep(time.Duration(m.random.Int64N(int64(2 * lag))))
		m.log.compact(m.log.partly)
	}
	m.compare(m.processes[m.random.IntN(len(m.processes))])
	m.compare(start(m.T, m.log))
}

func (m *model) create(storage *member, name string, killed bool) {
	size := m.random.IntN(100)
	if m.random.IntN(6) == 0 { // in parts
		size = 140_000 + m.random.IntN(8)/7*900_000
	}
	content := strings.Repeat(fmt.Sprintf("%09d,", m.random.IntN(1e9)), size/10+1)
	err := storage.Create(m.Context(), name, func(w io.Writer) error { _, err := io.WriteString(w, content); return err })
	_, there := m.files[name]
	switch {
	case there && err == nil:
		m.Errorf("%s was created twice", name)
	case there:
	case err == nil:
		m.files[name] = content
	case killed: // the file may exist, but then for every process
		if read(m.T, start(m.T, m.log), name) == content {
			m.files[name] = content
		}
	default:
		m.Errorf("create %s: %v", name, err)
	}
}

func (m *model) delete(storage *member, name string, killed bool) {
	err := storage.Delete(m.Context(), name)
	switch {
	case err == nil:
		delete(m.files, name)
	case !killed:
		m.Errorf("delete %s: %v", name, err)
	case read(m.T, start(m.T, m.log), name) == "":
		delete(m.files, name)
	}
}

// read returns a file's content, or "" if it does not exist.
func read(t *testing.T, storage checkpoint.Storage, name string) string {
	t.Helper()
	f, err := storage.Open(t.Context(), name)
	if errors.Is(err, checkpoint.ErrNotExist) {
		return ""
	}
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func (m *model) compare(storage *member) {
	names, err := storage.List(m.Context(), "")
	if want := slices.Sorted(maps.Keys(m.files)); err != nil || !slices.Equal(names, want) {
		m.Errorf("listed %q, want %q, error %v", names, want, err)
	}
	for name, want := range m.files {
		if got := read(m.T, storage, name); got != want {
			m.Errorf("%s: %.20q of %d bytes, want %.20q of %d", name, got, len(got), want, len(want))
		}
	}
}

// nothingIsLeft checks that deleting all files and compacting leaves nothing, even of dead writers.
func (m *model) nothingIsLeft() {
	for name := range m.files {
		m.delete(m.processes[0], name, false)
	}
	for range 3 { // dead writes are seen, aborted, then removed with their parts
		time.Sleep(31 * 24 * time.Hour)
		m.delete(m.processes[0], "none", false)
	}
	m.delete(m.processes[0], "none", false)
	time.Sleep(2 * lag)
	m.log.compact(wholly)
	if n := m.log.left(); n > 0 {
		m.Errorf("%d records are left", n)
	}
}

// Processes write and delete one name concurrently, and pause for up to days mid-call. Each
// writer's result must match the uncompacted log up to its record.
func TestNobodyIsToldWrongWhoWins(t *testing.T) {
	var won, lost atomic.Int64
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			log := &topic{random: rand.New(rand.NewPCG(seed, 3))}
			var wait sync.WaitGroup
			for id := range 4 {
				random := rand.New(rand.NewPCG(seed, uint64(10+id)))
				storage := start(t, log)
				storage.stops = func() {
					time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
					if random.IntN(60) == 0 {
						time.Sleep(time.Duration(random.Int64N(int64(2 * retention))))
					}
					log.compact(log.partly)
				}
				wait.Go(func() {
					for n := range 12 {
						if random.IntN(3) == 0 {
							_ = storage.Delete(context.Background(), "a") // it may have been stopped
							continue
						}
						content := fmt.Sprint(id, " ", n)
						storage.file = -1
						err := storage.Create(context.Background(), "a", func(w io.Writer) error { _, err := io.WriteString(w, content); return err })
						if storage.file < 0 || err != nil && !errors.Is(err, checkpoint.ErrExists) {
							continue
						}
						truth := read(t, start(t, log.before(storage.file+1)), "a") == content
						if truth {
							won.Add(1)
						} else {
							lost.Add(1)
						}
						if truth != (err == nil) {
							t.Errorf("seed %d: process %d was told %v, but the file is its own: %v", seed, id, err, truth)
						}
					}
				})
			}
			wait.Wait()
		})
	}
	if won.Load() == 0 || lost.Load() == 0 {
		t.Errorf("%d writers have won, and %d have lost", won.Load(), lost.Load())
	}
}

// A writer pauses for hours between parts, and another process removes them meanwhile.
func TestWhatIsGivenUpMakesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &topic{random: rand.New(rand.NewPCG(1, 4))}
		writer, other := start(t, log), start(t, log)
		err := writer.Create(t.Context(), "a", func(w io.Writer) error {
			_, err := w.Write(make([]byte, 2<<20))
			err = errors.Join(err, other.Delete(t.Context(), "none"))
			time.Sleep(2 * time.Hour)
			return errors.Join(err, other.Delete(t.Context(), "none"), other.Delete(t.Context(), "none"))
		})
		if err == nil || errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("the writer was told %v", err)
		}
		for _, storage := range []*member{writer, other, start(t, log)} {
			if got := read(t, storage, "a"); got != "" {
				t.Errorf("%d bytes are there", len(got))
			}
		}
		if err := other.Create(t.Context(), "a", func(w io.Writer) error { _, err := io.WriteString(w, "b"); return err }); err != nil {
			t.Error(err)
		}
	})
}

// A process starts 2 hours after a writer's last record, which looks like a writer whose clock is 2
// hours slow. Later heartbeats must count too.
func TestNobodyIsGivenUpByTheClockOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &topic{random: rand.New(rand.NewPCG(1, 6))}
		err := start(t, log).Create(t.Context(), "a", func(w io.Writer) error {
			_, err := w.Write(make([]byte, 2<<20))
			time.Sleep(2 * time.Hour)
			other := start(t, log)
			for range 3 {
				err = errors.Join(err, other.Delete(t.Context(), "none"), other.Delete(t.Context(), "none"))
				time.Sleep(50 * time.Minute)
				_, failed := w.Write(make([]byte, 2<<20))
				err = errors.Join(err, failed)
			}
			return err
		})
		if got := read(t, start(t, log), "a"); err != nil || len(got) != 8<<20 {
			t.Errorf("%d bytes are there, and the writer was told %v", len(got), err)
		}
	})
}

// A writer loses, and pauses until the winner's file is deleted and compacted away, while its own
// record remains.
func TestWhoStoodStillIsNotToldThatItWon(t *testing.T) {
	for range 20 { // whether the timeout is noticed first is random
		synctest.Test(t, func(t *testing.T) {
			log := &topic{random: rand.New(rand.NewPCG(1, 5))}
			writer, other := start(t, log), start(t, log)
			write := func(w io.Writer) error { _, err := io.WriteString(w, "content"); return err }
			calls := 0
			writer.stops = func() {
				switch calls++; calls {
				case 1: // before its record is in the log
					if err := other.Create(t.Context(), "a", write); err != nil {
						t.Error(err)
					}
				case 2: // and after
					if err := errors.Join(other.Delete(t.Context(), "a"), other.Delete(t.Context(), "none")); err != nil {
						t.Error(err)
					}
					time.Sleep(2 * lag)
					log.compact(func(most int64) (upTo, killed int64) { return most, min(1, most) })
				}
			}
			if err := writer.Create(t.Context(), "a", write); err == nil || calls < 2 {
				t.Errorf("after %d calls it was told that it has won", calls)
			}
		})
	}
}

// A call outlasts the read deadline but continues, as when the clock jumps forward.
func TestWhoseClockIsSetForwardIsNotLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := start(t, &topic{random: rand.New(rand.NewPCG(1, 7))})
		storage.hurry = time.Second
		calls := 0
		storage.stops = func() {
			if calls++; calls == 2 { // after an Append, or before an End
				time.Sleep(storage.hurry)
			}
		}
		if err := storage.Create(t.Context(), "a", func(w io.Writer) error { _, err := io.WriteString(w, "content"); return err }); err != nil {
			t.Error(err)
		}
		calls = 1
		if names, err := storage.List(t.Context(), ""); err != nil || !slices.Equal(names, []string{"a"}) {
			t.Errorf("listed %q, error %v", names, err)
		}
	})
}

// The log takes longer to read than one operation's timeout.
func TestReadingAnewGoesOnWhereAnOperationEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &topic{random: rand.New(rand.NewPCG(1, 8))}
		writer := start(t, log)
		write := func(w io.Writer) error { _, err := io.WriteString(w, "content"); return err }
		var want []string
		for n := range 5 * readAtOnce {
			want = append(want, fmt.Sprintf("%02d", n))
			if err := writer.Create(t.Context(), want[n], write); err != nil {
				t.Fatal(err)
			}
		}
		storage, err := kafka.Open(t.Context(), slow{&process{topic: log, life: immortal}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(retention)
		want = append(want, "last")
		if err := writer.Create(t.Context(), "last", write); err != nil {
			t.Fatal(err)
		}
		var names []string
		for range 3 {
			names, err = storage.List(t.Context(), "")
		}
		if err != nil || !slices.Equal(names, want) {
			t.Errorf("listed %q, error %v", names, err)
		}
	})
}
