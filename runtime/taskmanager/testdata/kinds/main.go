// Command kinds counts by key in each kind of state, for BenchmarkKinds.
package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// entries is how many a map has, and a list at most.
const entries = 100

var (
	value  = weir.Int64("value")
	daily  = weir.Int64("daily").TTL(24 * time.Hour)
	mapped = weir.Map[int64, int64]("mapped")
	listed = weir.List[int64]("listed")
	summed = weir.Sum("summed")
)

func init() {
	weir.Handle("kinds/value", func(c *weir.Call, _ []byte) error {
		n := value.Get(c) + 1
		value.Set(c, n)
		c.Egress("out").Put(c.Key(), n)
		return nil
	}, value)
	weir.Handle("kinds/ttl", func(c *weir.Call, _ []byte) error {
		n := daily.Get(c) + 1
		daily.Set(c, n)
		c.Egress("out").Put(c.Key(), n)
		return nil
	}, daily)
	weir.Handle("kinds/map", func(c *weir.Call, record []byte) error {
		entry := int64(record[7]) % entries
		n := mapped.Get(c, entry) + 1
		if n == 1 { // the first of its key
			for i := range int64(entries) {
				mapped.Set(c, i, 1)
			}
		}
		mapped.Set(c, entry, n)
		c.Egress("out").Put(c.Key(), n)
		return nil
	}, mapped)
	weir.Handle("kinds/entry", func(c *weir.Call, record []byte) error { // for tests: a map that grows entry by entry
		entry := int64(record[7]) % entries
		n := mapped.Get(c, entry) + 1
		mapped.Set(c, entry, n)
		c.Egress("out").Put(c.Key(), n)
		return nil
	}, mapped)
	weir.Handle("kinds/list", func(c *weir.Call, _ []byte) error {
		n := listed.Len(c)
		listed.Drop(c, n+1-entries)
		listed.Append(c, 1)
		c.Egress("out").Put(c.Key(), int64(n))
		return nil
	}, listed)
	weir.Handle("kinds/sum", func(c *weir.Call, _ []byte) error {
		summed.Add(c, 1)
		c.Egress("out").Put(c.Key(), 1)
		return nil
	}, summed)
}

// These functions are for BenchmarkCollections.
func init() {
	weir.Handle("kinds/list-scan", func(c *weir.Call, _ []byte) error {
		listed.Append(c, 1)
		listed.Drop(c, listed.Len(c)-entries)
		var sum int64
		for _, n := range listed.All(c) {
			sum += n
		}
		c.Egress("out").Put(c.Key(), sum)
		return nil
	}, listed)
	weir.Handle("kinds/scan-50", scanMap(50), value, mapped)
	weir.Handle("kinds/scan-500", scanMap(500), value, mapped)
	weir.Handle("kinds/dedupe", func(c *weir.Call, _ []byte) error {
		c.Egress("out").Put(c.Key(), remember(c, 500))
		return nil
	}, value, mapped)
}

// remember adds a random key to the map, and keeps the last size keys.
func remember(c *weir.Call, size int64) int64 {
	const scatter = 0x1e3779b97f4a7c15
	n := value.Get(c) + 1
	value.Set(c, n)
	if !mapped.Exists(c, n*scatter) {
		mapped.Set(c, n*scatter, 1)
		mapped.Delete(c, (n-size)*scatter)
	}
	return n
}

func scanMap(size int64) func(*weir.Call, []byte) error {
	return func(c *weir.Call, _ []byte) error {
		sum := remember(c, size)
		for _, n := range mapped.All(c) {
			sum += n
		}
		c.Egress("out").Put(c.Key(), sum)
		return nil
	}
}

func main() {}
