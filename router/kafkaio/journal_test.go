package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

func openJournal(t *testing.T, k *kafka, topic string, weak ...string) (*kafkaio.Journal, error) {
	t.Helper()
	j, err := kafkaio.OpenJournal(t.Context(), kafkaio.JournalConfig{
		Cluster: k.cluster(), Topic: topic, Partitions: 2, Weak: weak, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err == nil {
		t.Cleanup(func() {
			if err := j.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	return j, err
}

// journaled returns a partition's records from an offset on.
func journaled(t *testing.T, j *kafkaio.Journal, partition int, from int64) (records []string) {
	t.Helper()
	end, err := j.End(t.Context(), partition, 0)
	for err == nil && from < end {
		from, err = j.Read(t.Context(), partition, from, 1, func(offset int64, key, value []byte) {
			records = append(records, fmt.Sprintf("%d %s=%s", offset, key, value))
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func TestAJournalTakesEachRecordOnceThoughAnswersAreLost(t *testing.T) {
	cut := &cutter{}
	_, k := fake(t, kfake.ListenFn(cut.listen))
	j, err := openJournal(t, k, "journal", kafkaio.SettingInSync)
	if err != nil {
		t.Fatal(err)
	}
	for n := range 6 {
		armed := &cut.after
		if n%2 == 1 {
			armed = &cut.before
		}
		armed.Store(int32(kmsg.Produce) + 1)
		if _, err := j.Append(t.Context(), 1, [2][]byte{[]byte("a"), fmt.Append(nil, n)}, [2][]byte{[]byte("b"), nil}); err != nil {
			t.Fatal(err)
		}
		if armed.Load() != 0 {
			t.Fatal("no connection was cut")
		}
	}
	want := []string{"0 a=0", "1 b=", "2 a=1", "3 b=", "4 a=2", "5 b=", "6 a=3", "7 b=", "8 a=4", "9 b=", "10 a=5", "11 b="}
	if got := journaled(t, j, 1, 0); !slices.Equal(got, want) {
		t.Errorf("the log has %q, want %q", got, want)
	}
}

// A leader deposed during replication returns an error although the record is in the log. The next
// record must not be discarded as its duplicate.
func TestAJournalWritesWhatFollowsARecordThatWasGivenUp(t *testing.T) {
	c, k := fake(t)
	j, err := openJournal(t, k, "journal", kafkaio.SettingInSync)
	if err != nil {
		t.Fatal(err)
	}
	write := func(ctx context.Context, value string) error {
		_, err := j.Append(ctx, 1, [2][]byte{[]byte("a"), []byte(value)})
		return err
	}
	if err := write(t.Context(), "before"); err != nil {
		t.Fatal(err)
	}
	copied := false
	c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if copied {
			return nil, nil, false
		}
		copied = true
		taken := *req.(*kmsg.ProduceRequest)
		c.SleepControl(func() {
			if _, err := k.cl.Broker(0).Request(t.Context(), &taken); err != nil {
				t.Error(err)
			}
		})
		return refusal(req, kerr.NotLeaderForPartition), nil, true
	})
	leaderless := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "journal", Partitions: []int32{1}, Err: kerr.LeaderNotAvailable, Count: -1})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_ = leaderless.Wait(ctx, 2) // the journal has noticed; otherwise the test is over
		cancel()
	}()
	if err := write(ctx, "given up"); err == nil {
		t.Fatal("it was written without a leader")
	}
	leaderless.Remove()
	if err := write(t.Context(), "after"); err != nil {
		t.Fatal(err)
	}
	if got, want := journaled(t, j, 1, 0), []string{"0 a=before", "1 a=given up", "2 a=after"}; !slices.Equal(got, want) {
		t.Errorf("the log has %q, want %q", got, want)
	}
}

func TestManyWhoAppendToAJournalAreToldTheirOwnOffsets(t *testing.T) {
	_, k := fake(t)
	j, err := openJournal(t, k, "journal", kafkaio.SettingInSync)
	if err != nil {
		t.Fatal(err)
	}
	var wait sync.WaitGroup
	told := make([]string, 200)
	for n := range told {
		wait.Go(func() {
			offset, err := j.Append(t.Context(), 0, [2][]byte{[]byte("key"), fmt.Append(nil, n)})
			if err != nil {
				t.Error(err)
			}
			told[n] = fmt.Sprintf("%d key=%d", offset, n)
		})
	}
	wait.Wait()
	got := journaled(t, j, 0, 0)
	slices.Sort(got)
	if slices.Sort(told); !slices.Equal(got, told) {
		t.Errorf("the log has %q, and told was %q", got, told)
	}
}

func TestAJournalRefusesATopicThatMayLoseRecords(t *testing.T) {
	_, k := fake(t)
	k.Create(t, "usual", 2)
	for topic, setting := range map[string]string{"usual": "cleanup.policy", "one-broker": kafkaio.SettingInSync} {
		_, err := openJournal(t, k, topic)
		if weak := new(kafkaio.JournalError); !errors.As(err, &weak) || weak.Setting != setting {
			t.Errorf("%s: %v, want a word on %s", topic, err, setting)
		}
	}
}

func TestAJournalThatIsMadeAnewIsNotGoneOnWith(t *testing.T) {
	_, k := fake(t)
	j, err := openJournal(t, k, "journal", kafkaio.SettingInSync)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := j.Append(t.Context(), 0, [2][]byte{[]byte("a"), []byte("1")}); err != nil {
		t.Fatal(err)
	}
	k.Delete(t, "journal")
	if _, err := openJournal(t, k, "journal", kafkaio.SettingInSync); err != nil {
		t.Fatal(err)
	}
	if _, err := j.End(t.Context(), 0, 1); !errors.Is(err, router.ErrTopicGone) {
		t.Errorf("it ends without a word: %v", err)
	}
}

func TestAJournalWarnsIfItCannotLoseABroker(t *testing.T) {
	for brokers, want := range map[int]bool{2: true, 3: false} {
		_, k := fake(t, kfake.NumBrokers(brokers))
		var log strings.Builder
		j, err := kafkaio.OpenJournal(t.Context(), kafkaio.JournalConfig{Cluster: k.cluster(), Topic: "journal", Partitions: 2, Log: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		if err := j.Close(); err != nil || strings.Contains(log.String(), "replicas=2 min.insync.replicas=2") != want {
			t.Errorf("%d brokers: error %v, log %q", brokers, err, log.String())
		}
	}
}
