// Command decoded has functions that do random things to JSON states, and emit all that they can see
// of them. A message's value is the seed of what it does.
package main

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
	"unsafe"

	weir "github.com/weir-run/weir/sdk/go"
)

type item struct {
	Name  string    `json:"name"`
	Price float64   `json:"price,omitempty"`
	At    time.Time `json:"at,omitzero"`
}

type basket struct {
	Owner string
	Last  item
	Pair  [2]string
	Items []item  `json:"items"`
	Codes []int64 `json:"codes,omitempty"`
}

// hidden and shared cannot stay decoded.
type hidden struct{ Seen, unexported int }

type shared struct{ Counts map[string]int }

var (
	baskets = weir.JSON[basket]("basket")
	items   = weir.JSON[item]("item")
	hiddens = weir.JSON[hidden]("hidden")
	shareds = weir.JSON[shared]("shared")

	// escaped is a slice that an earlier message has got or set. Later ones overwrite it.
	escaped []item
	// buffer backs strings that are valid for one message.
	buffer [8]byte
)

type chance struct{ *rand.Rand }

// rarely reports true for about one message in 50.
func (r chance) rarely() bool { return r.IntN(300) == 0 }

func (r chance) text(c *weir.Call) string {
	switch {
	case r.rarely():
		return "bad \xff"
	case r.IntN(4) == 0:
		return unsafe.String(&buffer[0], len(buffer))
	}
	return []string{"", c.Key(), "<é>\u2028\ufffd", strconv.Itoa(r.IntN(1000))}[r.IntN(4)]
}

func (r chance) item(c *weir.Call) item {
	it := item{Name: r.text(c), Price: r.NormFloat64() * math.Pow(10, float64(r.IntN(60)-30)), At: time.Unix(r.Int64N(4e9), r.Int64N(1e9)).UTC()}
	if r.rarely() {
		it.Price = []float64{math.NaN(), math.Inf(1), math.Copysign(0, -1), math.SmallestNonzeroFloat64, math.MaxFloat64}[r.IntN(5)]
	}
	if r.rarely() {
		it.At = []time.Time{{}, it.At.Local(), it.At.In(time.FixedZone("named", 3600)), it.At.AddDate(9000, 0, 0), it.At.AddDate(-3000, 0, 0)}[r.IntN(5)]
	}
	return it
}

func (r chance) change(c *weir.Call, b *basket) {
	switch n := len(b.Items); r.IntN(12) {
	case 0:
		b.Owner, b.Pair[r.IntN(2)] = r.text(c), r.text(c)
	case 1:
		b.Last = r.item(c)
	case 2:
		b.Codes = [][]int64{nil, {}, append(b.Codes, r.Int64()), append(b.Codes, 1)}[r.IntN(4)]
	case 3:
		b.Items = b.Items[min(n, r.IntN(4)):]
	case 4:
		slices.Reverse(b.Items)
	case 5:
		b.Items = slices.Insert(b.Items, r.IntN(n+1), r.item(c))
	case 6:
		if n > 0 {
			b.Items[r.IntN(n)] = r.item(c)
		}
	default:
		b.Items = append(b.Items[max(n-8, 0):], r.item(c))
	}
}

func (it item) show() string {
	return fmt.Sprintf("%q %x %d %s %t", it.Name, math.Float64bits(it.Price), it.At.UnixNano(), it.At.Location(), it.At == it.At.UTC())
}

func (b basket) show() string {
	s := fmt.Sprintf("%q %q %s %#v %t", b.Owner, b.Pair, b.Last.show(), b.Codes, b.Items == nil)
	for _, it := range b.Items {
		s += it.show()
	}
	return s
}

// try survives a Set that fails.
func try(set func()) {
	defer func() { _ = recover() }()
	set()
}

func begin(seed []byte) chance {
	n, _ := strconv.ParseUint(string(seed), 10, 64)
	copy(buffer[:], fmt.Sprintf("%8d", n))
	clear(escaped[:cap(escaped)])
	return chance{rand.New(rand.NewPCG(n, 1))}
}

func (r chance) end() error {
	switch r.IntN(100) {
	case 0:
		return errors.New("refused")
	case 1:
		panic("broken")
	}
	return nil
}

func plain(c *weir.Call, seed []byte) error {
	r, seen := begin(seed), ""
	for range 1 + r.IntN(3) {
		b := baskets.Get(c)
		seen += fmt.Sprint(b.show(), baskets.Exists(c))
		r.change(c, &b)
		switch escaped = b.Items; r.IntN(12) {
		case 0: // changed, but not set
		case 1:
			try(func() { baskets.Set(c, b) })
		case 2:
			seen += items.Get(c).show()
			items.Set(c, r.item(c))
		case 3:
			if r.IntN(5) == 0 {
				baskets.Delete(c)
			}
		default:
			baskets.Set(c, b)
			r.change(c, &b)
		}
	}
	c.Egress("out").PutString(c.Key(), seen)
	return r.end()
}

func others(c *weir.Call, seed []byte) error {
	r, h, s := begin(seed), hiddens.Get(c), shareds.Get(c)
	c.Egress("out").PutString(c.Key(), fmt.Sprint(h, s))
	if s.Counts == nil {
		s.Counts = map[string]int{}
	}
	s.Counts["set"]++
	shareds.Set(c, s)
	s.Counts["not set"]++
	hiddens.Set(c, hidden{h.Seen + 1, r.IntN(50) / 49})
	return r.end()
}

func init() {
	weir.Edition(3)
	weir.Handle("decoded/plain", plain, baskets, items)
	weir.Handle("decoded/others", others, hiddens, shareds)
	weir.HandleWindow("decoded/window", weir.Count(20), weir.Aggregation[[]byte, basket]{
		Add: func(c *weir.Call, b basket, seed []byte) (basket, error) {
			r := begin(seed)
			r.change(c, &b)
			escaped = b.Items
			return b, r.end()
		},
		Fire: func(c *weir.Call, _ weir.Window, b basket) error {
			c.Egress("out").PutString(c.Key(), b.show())
			return nil
		},
	})
}

func main() {}
