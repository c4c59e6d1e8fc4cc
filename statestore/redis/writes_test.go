package redis_test

import (
	"context"
	"fmt"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

// flights records the arguments per pipeline, and fakes successful responses.
type flights struct{ most, all int }

func (f *flights) DialHook(next goredis.DialHook) goredis.DialHook          { return next }
func (f *flights) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook { return next }
func (f *flights) ProcessPipelineHook(goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return func(_ context.Context, commands []goredis.Cmder) error {
		n := 0
		for _, c := range commands {
			n += len(c.Args())
			c.(*goredis.Cmd).SetVal("done")
		}
		f.most, f.all = max(f.most, n), f.all+n
		return nil
	}
}

// One timeout covers all responses of a pipeline, however large it is.
func TestManySmallEntriesAreNotSentAtOnce(t *testing.T) {
	const entries, few = 60_000, 40_000
	s := newStore(t, startMini(t, fits).Addr(), 0)
	b, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: statestoretest.Groups})
	if err != nil {
		t.Fatal(err)
	}
	sent := &flights{}
	s.Watch(sent)
	r := run(t, b)
	changes := make([]statestore.Entry, entries)
	for i := range changes {
		changes[i] = statestoretest.Entry(1, fmt.Sprint(i), "1")
	}
	commit(t, r, 2, changes...)
	r.stop()
	if sent.all < 2*entries || sent.most > 2*few { // fields and values
		t.Errorf("%d arguments are sent, %d of them at once; want %d at most", sent.all, sent.most, 2*few)
	}
}
