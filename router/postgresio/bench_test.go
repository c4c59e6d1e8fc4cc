//go:build postgres

package postgresio_test

import (
	"fmt"
	"testing"
)

// BenchmarkPublish includes the time of the database.
func BenchmarkPublish(b *testing.B) {
	const rows = 20_000
	for _, c := range []struct {
		name, constraint string
		keys             int
	}{{"Append", "", rows}, {"Upsert", "PRIMARY KEY", rows}, {"UpsertHotKeys", "PRIMARY KEY", 1000}, {"AllRefused", "CHECK (k = '')", rows}} {
		b.Run(c.name, func(b *testing.B) {
			k := newSchema(b, "CREATE TABLE t (k text "+c.constraint+", n bigint, price numeric(12,2), at timestamptz)").sink("")
			records := make([]string, rows)
			for i := range records {
				records[i] = fmt.Sprintf(`{"k":"user-%d","n":%d,"price":%[2]d.25,"at":"2026-01-31T12:00:00.123Z"}`, i*7919%c.keys, i)
			}
			box := outbox(records...)
			for b.Loop() {
				k.number++
				must(b, k.lane.Publish(b.Context(), k.number, box))
			}
			b.ReportMetric(float64(b.N*rows)/b.Elapsed().Seconds(), "rows/s")
		})
	}
}

func BenchmarkOrdersWithLines(b *testing.B) {
	k := newSchema(b, fmt.Sprintf(ordersDDL, "")).orders("lane", "").recovered()
	var records []string
	for i := 1; i <= 5000; i++ {
		records = append(records, fmt.Sprintf("%d.0 out| %[1]d => {}", i))
		for n := range 3 {
			records = append(records, fmt.Sprintf(`%d.0 lines| %d => {"p":%[1]d}`, i, 3*i+n))
		}
	}
	box := outbox(records...)
	for b.Loop() {
		k.number++
		must(b, k.lane.Publish(b.Context(), k.number, box))
	}
	b.ReportMetric(float64(b.N*len(records))/b.Elapsed().Seconds(), "rows/s")
}
