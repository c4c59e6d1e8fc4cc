// Package payments generates the seeded input of the benchmarks of everyday functions.
package payments

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	// Keys is the number of distinct keys in a stream.
	Keys = 1000
	// Block is the number of records that a benchmark generates and then repeats.
	Block = 500_000
)

// Schema is the schema of the Avro stream, whose records refer to it by ID 1.
const Schema = `{"type":"record","name":"Payment","fields":[{"name":"id","type":"string"},{"name":"card","type":"string"},` +
	`{"name":"merchant","type":"string"},{"name":"at","type":"string"},{"name":"request","type":"string"},` +
	`{"name":"cents","type":"long"},{"name":"lat","type":"double"},{"name":"lon","type":"double"}]}`

// Stream returns the next record, which the caller may keep.
type Stream func() (key, value []byte)

type payment struct {
	id, card, merchant, at, request string
	index, cents                    int
	lat, lon                        float64
}

func stream(encode func(*payment, *rand.Rand) []byte) Stream {
	r, index := rand.New(rand.NewPCG(1, 2)), 0
	zone := time.FixedZone("", 3600)
	return func() (key, value []byte) {
		p := payment{
			id:       fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", r.Uint32(), r.IntN(1<<16), r.IntN(1<<16), r.IntN(1<<16), r.Int64N(1<<48)),
			card:     fmt.Sprintf("card-%05d", r.IntN(Keys)),
			merchant: fmt.Sprintf("shop-%d", r.IntN(9999)),
			at:       time.Date(2026, 3, 1, 0, 0, index, 0, zone).Format(time.RFC3339),
			request:  fmt.Sprintf("POST /v2/cart/%d/pay?src=mail&lang=de HTTP/1.1 %s", r.IntN(1e6), pick(r, "200", "200", "402")),
			index:    index, cents: r.IntN(99999),
			lat: float64(47e5+r.IntN(7e5)) / 1e5, lon: float64(6e5+r.IntN(8e5)) / 1e5,
		}
		index++
		return []byte(p.card), encode(&p, r)
	}
}

// Zipf draws the ranks of keys. Of a million keys, the first 1,000 get about half of the draws.
func Zipf(keys int64) *rand.Zipf {
	return rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.001, 1, uint64(keys-1))
}

func pick(r *rand.Rand, from ...string) string { return from[r.IntN(len(from))] }

// JSON returns payments of about 320 bytes.
func JSON() Stream {
	return stream(func(p *payment, r *rand.Rand) []byte {
		return fmt.Appendf(nil, `{"id":"%s","card":"%s","merchant":"%s","at":"%s","cents":%d,"request":"%s","lat":%v,"lon":%v,`+
			`"properties":{"plan":"%s","seats":%d,"trial":%t,"os":"android","tags":["a","b"]}}`,
			p.id, p.card, p.merchant, p.at, p.cents, p.request, p.lat, p.lon, pick(r, "free", "pro"), r.IntN(50), p.index%7 == 0)
	})
}

// Avro returns payments in the wire format of the Schema Registry.
func Avro() Stream {
	return stream(func(p *payment, _ *rand.Rand) []byte {
		b := []byte{0, 0, 0, 0, 1}
		for _, s := range []string{p.id, p.card, p.merchant, p.at, p.request} {
			b = append(binary.AppendVarint(b, int64(len(s))), s...)
		}
		b = binary.AppendVarint(b, int64(p.cents))
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(p.lat))
		return binary.LittleEndian.AppendUint64(b, math.Float64bits(p.lon))
	})
}

// Carts returns nested JSON documents with 1 to 6 items, of about 380 bytes.
func Carts() Stream {
	return stream(func(p *payment, r *rand.Rand) []byte {
		b := fmt.Appendf(nil, `{"id":"%s","customer":{"name":"Holder of %s","address":{"city":"%s","country":"%s"}},"coupon":%s,"items":[`,
			p.id, p.card, pick(r, "Köln", "Lyon", "Osaka"), pick(r, "DE", "FR", "JP"), pick(r, "null", `{"percent":15}`))
		for range 1 + r.IntN(6) {
			b = fmt.Appendf(b, `{"sku":"sku-%d","qty":%d,"cents":%d,"tags":["home","%s"]},`,
				r.IntN(9999), 1+r.IntN(5), r.IntN(9999), pick(r, "sale", "new"))
		}
		return append(b[:len(b)-1], "]}"...)
	})
}
