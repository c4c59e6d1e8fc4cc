// Command nexmark is the guest with the Nexmark queries. bench/peers/flink/Nexmark.java has the same
// queries, and the runner's nexmark_weir.go has their keys and filters.
package main

import (
	"strconv"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type bid struct {
	Auction int64  `json:"auction"`
	Bidder  int64  `json:"bidder"`
	Price   int64  `json:"price"`
	Time    int64  `json:"date_time"`
	Extra   string `json:"extra"`
}

type bidEvent struct{ Bid bid }

type person struct {
	ID    int64  `json:"id"`
	Name  string `json:"name"`
	City  string `json:"city"`
	State string `json:"state"`
}

type auction struct {
	ID       int64 `json:"id"`
	Seller   int64 `json:"seller"`
	Category int64 `json:"category"`
}

// sellerEvent has one of its fields set.
type sellerEvent struct {
	Person  *person  `json:",omitempty"`
	Auction *auction `json:",omitempty"`
}

// tally is the number of bids for a key in a window.
type tally struct {
	Key   string `json:"key"`
	Count int64  `json:"count"`
	Start int64  `json:"start"`
	End   int64  `json:"end"`
}

const size, slide = 10 * time.Second, 2 * time.Second

func init() {
	weir.Step("nexmark/q1", func(c *weir.Call, e bidEvent, _ weir.Collector) error {
		e.Bid.Price = e.Bid.Price * 908 / 1000
		return emit(c, e.Bid)
	})
	weir.Step("nexmark/q2", func(c *weir.Call, e bidEvent, _ weir.Collector) error {
		return emit(c, [2]int64{e.Bid.Auction, e.Bid.Price})
	})

	weir.Step("nexmark/local", selectLocal)
	weir.Handle("nexmark/q3", joinSeller, seller, waiting)

	countBids("nexmark/q5", weir.Sliding(size, slide), forward[tally]("nexmark/hottest"))
	weir.HandleWindow("nexmark/hottest", weir.Tumbling(slide), highest(func(t tally) tally { return t }, func(t tally) int64 { return t.Count }, emit))

	price := func(b bid) int64 { return b.Price }
	weir.HandleWindow("nexmark/q7", weir.Tumbling(size), highest(func(e bidEvent) bid { return e.Bid }, price, forward[bid]("nexmark/highest")))
	weir.HandleWindow("nexmark/highest", weir.Tumbling(size), highest(func(b bid) bid { return b }, price, emit))

	weir.Step("nexmark/by-seller", keyBySeller)
	weir.HandleWindow("nexmark/q8", weir.Tumbling(size), weir.Aggregation[sellerEvent, newSeller]{Add: addToSeller, Fire: emitNewSeller})

	countBids("nexmark/q11", weir.Session(size), emit)

	countBids("nexmark/tumbling", weir.Tumbling(time.Minute), emit)
	countBids("nexmark/sliding", weir.Sliding(time.Minute, time.Second), emit)
}

func main() {}

func emit[T any](c *weir.Call, row T) error {
	c.Egress("out").PutJSON("", row)
	return nil
}

// forward sends the results of all keys for a window to one address.
func forward[T any](to string) func(*weir.Call, T) error {
	return func(c *weir.Call, row T) error {
		c.SendJSON(to, strconv.FormatInt(c.EventTime().UnixMilli(), 10), row)
		return nil
	}
}

func countBids(name string, windows weir.Windows, result func(*weir.Call, tally) error) {
	weir.HandleWindow(name, windows, weir.Aggregation[[]byte, int64]{
		Add:   func(_ *weir.Call, n int64, _ []byte) (int64, error) { return n + 1, nil },
		Merge: func(a, b int64) int64 { return a + b },
		Fire: func(c *weir.Call, w weir.Window, n int64) error {
			return result(c, tally{c.Key(), n, w.Start.UnixMilli(), w.End.UnixMilli()})
		},
	})
}

// highest keeps all rows that tie for the highest score.
func highest[M, T any](rowOf func(M) T, score func(T) int64, result func(*weir.Call, T) error) weir.Aggregation[M, []T] {
	return weir.Aggregation[M, []T]{
		Add: func(_ *weir.Call, best []T, message M) ([]T, error) {
			switch row := rowOf(message); {
			case len(best) == 0 || score(row) > score(best[0]):
				return append(best[:0], row), nil
			case score(row) == score(best[0]):
				return append(best, row), nil
			}
			return best, nil
		},
		Fire: func(c *weir.Call, _ weir.Window, best []T) error {
			for _, row := range best {
				if err := result(c, row); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func keyBySeller(_ *weir.Call, e sellerEvent, out weir.Collector) error {
	if e.Person != nil {
		out.CollectJSON(strconv.FormatInt(e.Person.ID, 10), e)
	} else {
		out.CollectJSON(strconv.FormatInt(e.Auction.Seller, 10), e)
	}
	return nil
}

func selectLocal(c *weir.Call, e sellerEvent, out weir.Collector) error {
	if p := e.Person; p == nil && e.Auction.Category == 10 || p != nil && (p.State == "or" || p.State == "id" || p.State == "ca") {
		return keyBySeller(c, e, out)
	}
	return nil
}

var (
	seller  = weir.JSON[person]("seller")
	waiting = weir.List[int64]("waiting") // auctions that arrived before their seller
)

// joinSeller emits the seller of each auction, with the auction's ID.
func joinSeller(c *weir.Call, e sellerEvent) error {
	if p := e.Person; p != nil {
		seller.Set(c, *p)
		for _, id := range waiting.All(c) {
			c.Egress("out").PutJSON("", person{id, p.Name, p.City, p.State})
		}
		waiting.Clear(c)
		return nil
	}
	if p := seller.Get(c); p.Name != "" {
		return emit(c, person{e.Auction.ID, p.Name, p.City, p.State})
	}
	waiting.Append(c, e.Auction.ID)
	return nil
}

type newSeller struct {
	Name  string
	Sells bool
}

func addToSeller(_ *weir.Call, s newSeller, e sellerEvent) (newSeller, error) {
	if e.Person != nil {
		return newSeller{e.Person.Name, s.Sells}, nil
	}
	return newSeller{s.Name, true}, nil
}

func emitNewSeller(c *weir.Call, w weir.Window, s newSeller) error {
	if s.Name == "" || !s.Sells {
		return nil
	}
	return emit(c, [3]string{c.Key(), s.Name, strconv.FormatInt(w.Start.UnixMilli(), 10)})
}
