package share

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestATallyFindsAHeavyUserAmongMany(t *testing.T) {
	const heavy = functions.User(1)
	u := Usage{Kind: Letters, Limit: 100_000}
	for i := range functions.User(100_000) {
		u.Users.Add(i+2, 1)
		u.Users.Add(functions.NoUser, 1)
		if i%50 == 0 {
			u.Users.Add(heavy, 1)
		}
	}
	if got := u.Excess()[Letters]; !slices.Equal(got, []functions.User{heavy}) || len(u.Users) > maxUsers {
		t.Errorf("%v exceed their share, of %d tracked users", got, len(u.Users))
	}
	u.Users.Add(heavy, -2000)
	if held := u.Users[heavy]; held != 0 {
		t.Errorf("the user holds %d after releasing everything", held)
	}
}

func TestAPoolHasAReserveOnlyForWhatUsersHold(t *testing.T) {
	p := NewPool(200, 1<<20)
	fill := func(user functions.User) (n int) {
		for ; p.Acquire(Holder{User: user}, 1); n++ {
		}
		return n
	}
	if heavy, light, others := fill(1), fill(2), fill(functions.NoUser); heavy != 200 || light != 3 || others != 197 {
		t.Errorf("the callers got %d, %d and %d items, want 200, 3 and 197", heavy, light, others)
	}
	for user, n := range map[functions.User]int{1: 200, 2: 3, functions.NoUser: 197} {
		for range n {
			p.Release(Holder{User: user}, 1)
		}
	}
	if others, light := fill(functions.NoUser), fill(2); others != 200 || light != 0 || len(p.byUser) != 0 {
		t.Errorf("the callers got %d and %d items, want 200 and 0; %d users are tracked", others, light, len(p.byUser))
	}
}
