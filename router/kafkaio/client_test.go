package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/routertest"
)

func TestClientDoesWhatTheCommandLineAsks(t *testing.T) {
	_, k := fake(t)
	c, err := kafkaio.OpenClient(functions.Cluster{Address: k.address}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	within(t, "ask", func(ctx context.Context) error {
		if err := c.Create(ctx, "clicks", 3, map[string]string{"retention.ms": "60000"}); err != nil {
			return err
		}
		if err := c.Create(ctx, "clicks", 3, nil); err == nil {
			t.Error("a topic was created twice")
		}
		there, near, err := c.Exists(ctx, "click")
		if err != nil {
			return err
		}
		if there || !slices.Equal(near, []string{"clicks"}) {
			t.Errorf("click: %v, near %v", there, near)
		}
		for n := range 9 {
			partition, offset, err := c.Produce(ctx, &kafkaio.ProducedRecord{
				Topic: "clicks", Partition: int32(n % 3), Key: []byte("k"), Value: fmt.Append(nil, n), Headers: []router.Header{{Key: "h", Value: []byte("v")}},
			})
			if err != nil {
				return err
			}
			if partition != int32(n%3) || offset != int64(n/3) {
				t.Errorf("record %d is at %d[%d]", n, partition, offset)
			}
		}
		home, _, err := c.Produce(ctx, &kafkaio.ProducedRecord{Topic: "clicks", Partition: -1, Key: []byte("k"), Value: []byte("9")})
		if err != nil {
			return err
		}
		if again, _, err := c.Produce(ctx, &kafkaio.ProducedRecord{Topic: "clicks", Partition: -1, Key: []byte("k"), Value: []byte("10")}); err != nil || again != home {
			t.Errorf("one key is in partitions %d and %d: %v", home, again, err)
		}
		d, err := c.Describe(ctx, "clicks")
		if err != nil {
			return err
		}
		if len(d.Partitions) != 3 || d.Configs["retention.ms"] != "60000" || d.Partitions[home].End != 5 {
			t.Errorf("described as %+v", d)
		}
		if _, err := c.Describe(ctx, "absent"); !errors.Is(err, router.ErrUnknownTopic) {
			t.Errorf("describe of an absent topic: %v", err)
		}
		k.Transact(t, "clicks", false, routertest.Record{Value: []byte("aborted")})
		return consumesAsAsked(ctx, t, c, home)
	})
}

// consumesAsAsked reads the eleven committed records and the aborted one in several ways.
func consumesAsAsked(ctx context.Context, t *testing.T, c *kafkaio.Client, home int32) error {
	for _, one := range []struct {
		what kafkaio.Consumption
		want int
	}{
		{kafkaio.Consumption{Topic: "clicks", Partition: -1, Offset: kafkaio.FromStart}, 11},
		{kafkaio.Consumption{Topic: "clicks", Partition: -1, Offset: kafkaio.FromStart, Uncommitted: true}, 12},
		{kafkaio.Consumption{Topic: "clicks", Partition: -1, Offset: kafkaio.FromStart, Count: 4}, 4},
		{kafkaio.Consumption{Topic: "clicks", Partition: -1, Offset: kafkaio.FromStart, Count: 11, Follow: true}, 11},
		{kafkaio.Consumption{Topic: "clicks", Partition: -1, Offset: kafkaio.FromEnd}, 0},
		{kafkaio.Consumption{Topic: "clicks", Partition: home, Offset: 2}, 3},
	} {
		n := 0
		if err := c.Consume(ctx, one.what, func(r *kafkaio.ConsumedRecord) error {
			n++
			if string(r.Key) != "k" && !one.what.Uncommitted {
				t.Errorf("record %+v", r)
			}
			return nil
		}); err != nil {
			return err
		}
		if n != one.want {
			t.Errorf("%+v: %d records, want %d", one.what, n, one.want)
		}
	}
	return nil
}

func TestAProducerDoesNotOutliveItsContext(t *testing.T) {
	broker, k := fake(t)
	k.Create(t, "clicks", 1)
	c, err := kafkaio.OpenClient(functions.Cluster{Address: k.address}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		cancel()
		return nil, errors.New("lost"), true // the outcome is unknown
	})
	done := make(chan error, 1)
	go func() {
		_, _, err := c.Produce(ctx, &kafkaio.ProducedRecord{Topic: "clicks", Partition: -1})
		done <- err
	}()
	within(t, "end", func(ctx context.Context) error {
		select {
		case err := <-done:
			if !errors.Is(err, context.Canceled) {
				t.Errorf("produce: %v", err)
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	c.Close()
}

func TestTheEndOfATopicIsReadWithoutWhatIsBeforeIt(t *testing.T) {
	_, k := fake(t)
	k.Create(t, "letters", 2)
	var all []routertest.Record
	for n := range 2000 {
		all = append(all, routertest.Record{Partition: int32(n % 2), Key: []byte("a"), Value: fmt.Append(nil, n)})
	}
	all[6].Key, all[8].Key, all[9].Key = []byte("b"), []byte("b"), []byte("b")
	k.Write(t, "letters", all...)
	k.Transact(t, "letters", false, routertest.Record{Key: []byte("a"), Value: []byte("aborted")})
	c, err := kafkaio.OpenClient(functions.Cluster{Address: k.address}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, one := range []struct {
		key             string
		count, maxBytes int
		visited         int // records, at most
		newest          []string
	}{
		{"a", 3, 1 << 20, 40, []string{"1994", "1995", "1996", "1997", "1998", "1999"}},
		{"a", 1000, 8, 600, []string{"1996", "1997", "1998", "1999"}},
		{"b", 1, 1 << 20, 2000, []string{"8", "9"}},
		{"b", 3, 1 << 20, 2000, []string{"6", "8", "9"}},
	} {
		var taken []string
		visited := 0
		within(t, "read the end", func(ctx context.Context) error {
			return c.Latest(ctx, "letters", one.count, one.maxBytes, func(r *kafkaio.ConsumedRecord) bool {
				visited++
				if string(r.Key) == one.key {
					taken = append(taken, string(r.Value))
				}
				return string(r.Key) == one.key
			})
		})
		missing := slices.DeleteFunc(slices.Clone(one.newest), func(v string) bool { return slices.Contains(taken, v) })
		if len(missing) > 0 || visited > one.visited {
			t.Errorf("%d of %s: visited %d, took %d, without %q", one.count, one.key, visited, len(taken), missing)
		}
	}
}
