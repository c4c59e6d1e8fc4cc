package workload

import (
	"fmt"
	"math/rand/v2"
)

var countries = []string{"DE", "US", "JP"}

type order struct {
	id, country string
	cents       int
}

type profile struct {
	Orders, Cents      int
	LastOrder, Country string
}

// Orders returns orders of about 200 bytes.
func Orders(keys int) Workload { return orders(keys, 1, 4) }

// LargeOrders returns orders with enough items to be ten times as large.
func LargeOrders(keys int) Workload { return orders(keys, 32, 62) }

func orders(keys, minItems, maxItems int) Workload {
	generate := func(dst []byte, r *rand.Rand, index int, key []byte) ([]byte, order) {
		o := order{id: fmt.Sprintf("o-%09d", index), country: pick(r, countries)}
		dst = fmt.Appendf(dst, `{"id":"%s","customer":"%s","country":"%s","time":%d,"gift":%t,"items":[`,
			o.id, key, o.country, startMillis+int64(index), index%9 == 0)
		for range minItems + r.IntN(maxItems-minItems+1) {
			qty, cents := 1+r.IntN(5), r.IntN(9999)
			o.cents += qty * cents
			dst = fmt.Appendf(dst, `{"sku":"sku-%d","qty":%d,"cents":%d},`, r.IntN(9999), qty, cents)
		}
		return append(closeArray(dst), '}'), o
	}
	return newModel(keys, generate, func(p *profile, o order) {
		*p = profile{p.Orders + 1, p.Cents + o.cents, o.id, o.country}
	})
}
