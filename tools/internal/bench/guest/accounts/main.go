// Command accounts has six functions with JSON state, of the shapes that applications use: two plain
// structs, two with slices, one with a map and one with a pointer. They have no program for Flink.
package main

import (
	"math"
	"slices"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type Payment struct {
	ID       string    `json:"id"`
	Merchant string    `json:"merchant"`
	At       time.Time `json:"at"`
	Cents    int64     `json:"cents"`
	Lat      float64   `json:"lat"`
	Lon      float64   `json:"lon"`
}

type Account struct {
	Balance      int64  `json:"balance"`
	Payments     int    `json:"payments"`
	Largest      int64  `json:"largest"`
	LastID       string `json:"lastId"`
	LastMerchant string `json:"lastMerchant"`
	Overdrawn    bool   `json:"overdrawn,omitempty"`
}

type Position struct {
	Lat  float64   `json:"lat"`
	Lon  float64   `json:"lon"`
	At   time.Time `json:"at"`
	Path float64   `json:"path"`
}

type Line struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

type Statement struct {
	Number int    `json:"number"`
	Total  int64  `json:"total"`
	Lines  []Line `json:"lines"`
}

type Streak struct {
	Length   int   `json:"length"`
	Previous *Line `json:"previous"`
}

var (
	account   = weir.JSON[Account]("account")
	position  = weir.JSON[Position]("position")
	statement = weir.JSON[Statement]("statement")
	amounts   = weir.JSON[[]int64]("amounts")
	weekdays  = weir.JSON[map[string]int64]("weekdays")
	streak    = weir.JSON[Streak]("streak")
)

func balance(c *weir.Call, p Payment) error {
	a := account.Get(c)
	a.Balance, a.Payments, a.Largest = a.Balance+50_000-p.Cents, a.Payments+1, max(a.Largest, p.Cents)
	a.LastID, a.LastMerchant, a.Overdrawn = p.ID, p.Merchant, a.Balance < 0
	account.Set(c, a)
	c.Egress("out").Put(c.Key(), a.Balance)
	return nil
}

func travel(c *weir.Call, p Payment) error {
	last := position.Get(c)
	path := last.Path + math.Hypot(p.Lat-last.Lat, p.Lon-last.Lon)
	position.Set(c, Position{p.Lat, p.Lon, p.At.UTC(), path})
	c.Egress("out").Put(c.Key(), int64(path))
	return nil
}

// bill starts a new statement after 25 lines.
func bill(c *weir.Call, p Payment) error {
	s := statement.Get(c)
	if len(s.Lines) == 25 {
		s = Statement{Number: s.Number + 1}
	}
	s.Total, s.Lines = s.Total+p.Cents, append(s.Lines, Line{p.ID, p.Cents})
	statement.Set(c, s)
	c.Egress("out").Put(c.Key(), s.Total)
	return nil
}

// peak emits the largest of the last 30 amounts.
func peak(c *weir.Call, p Payment) error {
	last := append(amounts.Get(c), p.Cents)
	last = last[max(len(last)-30, 0):]
	amounts.Set(c, last)
	c.Egress("out").Put(c.Key(), slices.Max(last))
	return nil
}

func weekly(c *weir.Call, p Payment) error {
	totals, day := weekdays.Get(c), p.At.Weekday().String()
	if totals == nil {
		totals = map[string]int64{}
	}
	totals[day] += p.Cents
	weekdays.Set(c, totals)
	c.Egress("out").Put(c.Key(), totals[day])
	return nil
}

// rising counts the payments in a row that were larger than the one before.
func rising(c *weir.Call, p Payment) error {
	s := streak.Get(c)
	if s.Previous == nil || p.Cents <= s.Previous.Cents {
		s.Length = 0
	}
	streak.Set(c, Streak{s.Length + 1, &Line{p.ID, p.Cents}})
	c.Egress("out").Put(c.Key(), int64(s.Length))
	return nil
}

func init() {
	weir.Edition(3)
	weir.Handle("mix/balance", balance, account)
	weir.Handle("mix/travel", travel, position)
	weir.Handle("mix/bill", bill, statement)
	weir.Handle("mix/peak", peak, amounts)
	weir.Handle("mix/weekly", weekly, weekdays)
	weir.Handle("mix/rising", rising, streak)
}

func main() {}
