package shop

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type sum struct{ Count, Cents int64 }

func merge(a, b sum) sum { return sum{a.Count + b.Count, a.Cents + b.Cents} }

func addPayment(_ *weir.Call, s sum, cents int64) (sum, error) { return merge(s, sum{1, cents}), nil }

func emit(kind string) func(*weir.Call, weir.Window, sum) error {
	return func(c *weir.Call, w weir.Window, s sum) error {
		id := fmt.Sprintf("%s %d..%d", c.Key(), w.Start.UnixMilli(), w.End.UnixMilli())
		c.Egress("results").PutJSON(c.Key(), result{Kind: kind, ID: id, Value: fmt.Sprint(s.Count, s.Cents)})
		return nil
	}
}

func registerWindows() {
	weir.HandleWindow("shop/session", weir.Session(time.Second), weir.Aggregation[int64, sum]{
		Add: addPayment, Merge: merge, Fire: emit("session window"),
	})
	weir.HandleWindow("shop/tumbling", weir.Tumbling(5*time.Second), weir.Aggregation[int64, sum]{
		Add: addPayment,
		Fire: func(c *weir.Call, w weir.Window, s sum) error {
			c.SendJSON("shop/sliding", "all", s)
			return emit("tumbling window")(c, w, s)
		},
	})
	weir.HandleWindow("shop/sliding", weir.Sliding(40*time.Second, 5*time.Second), weir.Aggregation[sum, sum]{
		Add:   func(_ *weir.Call, a, b sum) (sum, error) { return merge(a, b), nil },
		Merge: merge, Fire: emit("sliding window"),
	})
}
