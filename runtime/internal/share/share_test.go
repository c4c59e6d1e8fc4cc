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
