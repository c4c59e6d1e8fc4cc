// Command extras is six more everyday functions, of other kinds than those of guest mix.
// bench/peers/flink/ExtraFunctions.java has the same functions for Flink.
package main

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	counters = weir.JSON[Counters]("counters")
	sequence = weir.Int64("sequence")
	track    = weir.JSON[Track]("track")
	window   = weir.List[Purchase]("window")
)

func next(c *weir.Call) int64 {
	n := sequence.Get(c) + 1
	sequence.Set(c, n)
	return n
}

type Purchase struct {
	Merchant string `json:"merchant"`
	Cents    int64  `json:"cents"`
}

type Counters struct {
	Events int64            `json:"events"`
	ByBand map[string]int64 `json:"byBand"`
}

type Rank struct {
	Band  string `json:"band"`
	Count int64  `json:"count"`
}

// top counts payments in 20 price bands, and outputs the three most frequent.
func top(c *weir.Call, p Purchase) error {
	s := counters.Get(c)
	if s.ByBand == nil {
		s.ByBand = map[string]int64{}
	}
	s.Events++
	s.ByBand["band-"+strconv.FormatInt(p.Cents/5000, 10)]++
	counters.Set(c, s)
	var ranks []Rank
	for band, count := range s.ByBand {
		ranks = append(ranks, Rank{band, count})
	}
	slices.SortFunc(ranks, func(a, b Rank) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Band, b.Band))
	})
	c.Egress("out").PutJSON(c.Key(), ranks[:min(3, len(ranks))])
	return nil
}

type UUID [16]byte

func (u UUID) MarshalText() ([]byte, error) {
	h := hex.EncodeToString(u[:])
	return []byte(h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]), nil
}

func (u *UUID) UnmarshalText(text []byte) error {
	digits := strings.ReplaceAll(string(text), "-", "")
	if len(digits) != 2*len(u) {
		return fmt.Errorf("%q is not a UUID", text)
	}
	_, err := hex.Decode(u[:], []byte(digits))
	return err
}

type Envelope struct {
	ID         UUID            `json:"id"`
	Type       string          `json:"type"`
	Sequence   int64           `json:"sequence"`
	Properties json.RawMessage `json:"properties"`
}

// envelope calls encoding/json itself to inspect a payload and forward it.
func envelope(c *weir.Call, raw []byte) error {
	var e Envelope
	if err := json.Unmarshal(raw, &e); err != nil {
		return err
	}
	var payload struct {
		Plan string `json:"plan"`
	}
	if err := json.Unmarshal(e.Properties, &payload); err != nil {
		return err
	}
	e.Type, e.Sequence = "payment."+payload.Plan, next(c)
	out, err := json.Marshal(e)
	c.Egress("out").PutBytes(c.Key(), out)
	return err
}

type Customer struct {
	Name    string `json:"name"`
	Address struct {
		City    string `json:"city"`
		Country string `json:"country"`
	} `json:"address"`
}

type Cart struct {
	ID       string   `json:"id"`
	Customer Customer `json:"customer"`
	Coupon   *struct {
		Percent int64 `json:"percent"`
	} `json:"coupon"`
	Items []struct {
		SKU   string   `json:"sku"`
		Qty   int64    `json:"qty"`
		Cents int64    `json:"cents"`
		Tags  []string `json:"tags"`
	} `json:"items"`
}

type Line struct {
	SKU string `json:"sku"`
	Net int64  `json:"net"`
	Tax int64  `json:"tax"`
}

type Invoice struct {
	Number int64    `json:"number"`
	Cart   string   `json:"cart"`
	BillTo Customer `json:"billTo"`
	Lines  []Line   `json:"lines"`
	Total  int64    `json:"total"`
}

var taxPercent = map[string]int64{"DE": 19, "FR": 20, "JP": 10}

// invoice turns a nested cart into a nested invoice.
func invoice(c *weir.Call, cart Cart) error {
	out := Invoice{Number: next(c), Cart: cart.ID, BillTo: cart.Customer}
	for _, item := range cart.Items {
		net := item.Qty * item.Cents
		if cart.Coupon != nil && !slices.Contains(item.Tags, "sale") {
			net -= net * cart.Coupon.Percent / 100
		}
		tax := net * taxPercent[cart.Customer.Address.Country] / 100
		out.Lines = append(out.Lines, Line{strings.ToUpper(item.SKU), net, tax})
		out.Total += net + tax
	}
	c.Egress("out").PutJSON(c.Key(), out)
	return nil
}

type Located struct {
	Cents float64 `json:"cents"`
	Lat   float64 `json:"lat"`
	Lon   float64 `json:"lon"`
}

type Track struct{ N, Mean, M2, Lat, Lon float64 }

// geo keeps a running mean and variance, and measures the distance from the previous payment.
func geo(c *weir.Call, p Located) error {
	const radians, earthKm = math.Pi / 180, 6371
	t := track.Get(c)
	a := math.Pow(math.Sin((p.Lat-t.Lat)*radians/2), 2) +
		math.Cos(t.Lat*radians)*math.Cos(p.Lat*radians)*math.Pow(math.Sin((p.Lon-t.Lon)*radians/2), 2)
	delta := p.Cents - t.Mean
	t.N++
	t.Mean += delta / t.N
	t.M2 += delta * (p.Cents - t.Mean)
	t.Lat, t.Lon = p.Lat, p.Lon
	track.Set(c, t)
	c.Egress("out").PutJSON(c.Key(), map[string]float64{
		"km": 2 * earthKm * math.Asin(math.Sqrt(a)), "mean": t.Mean, "deviation": math.Sqrt(t.M2 / t.N),
	})
	return nil
}

type Visit struct {
	At      string `json:"at"`
	Request string `json:"request"`
}

// sign parses a URL and a time, and signs the result.
func sign(c *weir.Call, v Visit) error {
	target, err := url.Parse(strings.Fields(v.Request)[1])
	if err != nil {
		return err
	}
	at, err := time.Parse(time.RFC3339, v.At)
	if err != nil {
		return err
	}
	claim := strings.Join([]string{
		strings.Split(target.Path, "/")[3], target.Query().Get("src"), at.UTC().Format(time.DateTime),
	}, "|")
	mac := hmac.New(sha256.New, []byte("benchmark"))
	mac.Write([]byte(claim))
	c.Egress("out").PutJSON(c.Key(), map[string]any{
		"claim": claim, "signature": base64.StdEncoding.EncodeToString(mac.Sum(nil)), "sequence": next(c),
	})
	return nil
}

// recent keeps the last 20 payments in a list, and outputs the largest.
func recent(c *weir.Call, p Purchase) error {
	window.Append(c, p)
	if window.Len(c) > 20 {
		window.Drop(c, 1)
	}
	for _, earlier := range window.All(c) {
		if earlier.Cents > p.Cents {
			p = earlier
		}
	}
	c.Egress("out").PutJSON(c.Key(), p)
	return nil
}

func init() {
	weir.Handle("mix/top", top, counters)
	weir.Handle("mix/envelope", envelope, sequence)
	weir.Handle("mix/invoice", invoice, sequence)
	weir.Handle("mix/geo", geo, track)
	weir.Handle("mix/sign", sign, sequence)
	weir.Handle("mix/recent", recent, window)
}

func main() {}
