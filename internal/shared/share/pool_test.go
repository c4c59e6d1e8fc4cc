package share

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
)

func TestAFullNamespaceLeavesRoomForOthers(t *testing.T) {
	for size, want := range map[int][]int{0: {400, 200, 100}, 100: {40, 20, 10}} {
		p := NewPool(400, 4000)
		var got []int
		for _, namespace := range []string{"red", "green", "blue"} {
			n := 0
			for p.Acquire(Holder{Namespace: namespace}, size) {
				n++
			}
			got = append(got, n)
		}
		if !slices.Equal(got, want) {
			t.Errorf("items of %d bytes: the namespaces got %v, want %v", size, got, want)
		}
	}
}

func TestEndUsersDoNotTakeTheRoomOfOtherNamespaces(t *testing.T) {
	p := NewPool(400, 0)
	var got []int
	for _, namespace := range []string{"red", "green", "blue"} {
		n := 0
		for user := functions.User(1); p.Acquire(Holder{namespace, user}, 0); user++ {
			n++
		}
		got = append(got, n)
	}
	if want := []int{800, 400, 200}; !slices.Equal(got, want) {
		t.Errorf("the namespaces got %v, want %v", got, want)
	}
}

func TestAPoolAdmitsWhatFitsItsLimitAndNeverExceedsTwiceThat(t *testing.T) {
	const limit = 20
	p, random := NewPool(limit, 0), rand.New(rand.NewPCG(1, 2))
	var held []Holder
	most := 0
	for range 10_000 {
		h := Holder{Namespace: string(rune('a' + random.IntN(6)))}
		if i := random.IntN(3 * limit); random.IntN(2) == 0 && i < len(held) {
			p.Release(held[i], 0)
			held = slices.Delete(held, i, i+1)
		} else if p.Acquire(h, 0) {
			held = append(held, h)
		} else if len(held) < limit {
			t.Fatalf("refused with %d items", len(held))
		}
		most = max(most, len(held))
	}
	for _, h := range held {
		p.Release(h, 0)
	}
	if most <= limit || most > 2*limit || len(p.byNamespace) > 0 || p.weight != (amount{}) {
		t.Errorf("the pool had up to %d items, and keeps %v", most, p.byNamespace)
	}
}

func TestANamespaceDoesNotQueueAfterTheBacklogOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, red, blue := NewPool(2, 0), Holder{Namespace: "red"}, Holder{Namespace: "blue"}
		ctx, cancel := context.WithCancel(t.Context())
		results := make(chan error, 5)
		for range cap(results) {
			go func() { results <- p.Wait(ctx, red) }()
		}
		synctest.Wait()
		if err := p.Wait(ctx, blue); err != nil || len(results) != 2 {
			t.Fatalf("%d of red's items run, and blue got %v", len(results), err)
		}
		p.Release(red, 0)
		synctest.Wait()
		if len(results) != 3 {
			t.Errorf("%d of red's items have started after one ended, want 3", len(results))
		}
		cancel()
		synctest.Wait()
		if held := p.byNamespace["red"].total.items; len(results) != 5 || held != 2 || len(p.waiters) > 0 {
			t.Errorf("after a cancellation, %d waits have ended and red holds %d", len(results), held)
		}
	})
}
