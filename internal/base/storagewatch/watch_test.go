package storagewatch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestCondition(t *testing.T) {
	retryEvery := func(n int) func(context.Context) {
		return func(ctx context.Context) {
			for i := range 1000 {
				o := Begin(ctx, 0)
				if i%n == 0 {
					o.Failed("503")
				}
				o.End(ctx, false)
			}
		}
	}
	taking := func(d time.Duration) func(context.Context) {
		return func(ctx context.Context) { _, end := WithTimeout(ctx, time.Minute); time.Sleep(d); end() }
	}
	for name, test := range map[string]struct {
		run  func(context.Context)
		want Condition
	}{
		"rare retries":     {retryEvery(100), Condition{}},
		"frequent retries": {retryEvery(5), Condition{Problem: "is failing requests, which are being retried: 503"}},
		"fast":             {taking(time.Second), Condition{}},
		"slow":             {taking(3 * time.Second), Condition{Problem: "is slow: a request took 3s"}},
		"timed out":        {taking(time.Hour), Condition{"is unavailable: no response", true}},
		"canceled": {func(ctx context.Context) {
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			Begin(ctx, 0).End(ctx, true)
		}, Condition{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w Watch
			test.run(w.Attach(t.Context()))
			got := w.Condition()
			time.Sleep(linger)
			if got != test.want || w.Condition() != (Condition{}) {
				t.Errorf("%s: %+v and later %+v, want %+v and then no problem", name, got, w.Condition(), test.want)
			}
		})
	}
}

func TestRateCoversTheLastTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Watch
		for range 30 {
			w.Count(Requests{Write: 3, Delete: 5})
			time.Sleep(time.Second)
		}
		for _, want := range []float64{8, 4, 0} {
			if total, rate := w.Usage(); rate != want || total.Sum() != 240 {
				t.Errorf("%v per second of %+v, want %v", rate, total, want)
			}
			time.Sleep(5 * time.Second)
		}
	})
}
