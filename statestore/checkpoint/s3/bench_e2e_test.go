//go:build e2e

package s3_test

import (
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/s3"
)

// latencies are added per request: local, in an AWS region (reportedly 10 to 30 ms), and remote.
var latencies = []time.Duration{0, 20 * time.Millisecond, 100 * time.Millisecond}

func overLatencies(b *testing.B, run func(b *testing.B, s *s3.Storage)) {
	for _, latency := range latencies {
		b.Run("latency="+latency.String(), func(b *testing.B) {
			proxy, err := s3server.NewProxy(server.URL())
			if err != nil {
				b.Fatal(err)
			}
			defer proxy.Close()
			proxy.Delay = latency
			s, err := s3.Open(b.Context(), config(proxy.URL()))
			if err != nil {
				b.Fatal(err)
			}
			before := proxy.Requests()
			run(b, s)
			b.ReportMetric(float64(proxy.Requests()-before)/float64(b.N), "requests/op")
			if err := s.Close(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// BenchmarkSmallEpoch commits a fully inline epoch, as for a job with little output.
func BenchmarkSmallEpoch(b *testing.B) {
	overLatencies(b, func(b *testing.B, s *s3.Storage) {
		log := checkpoint.OpenLog(s, "jobs/a")
		if _, err := log.Latest(b.Context()); err != nil {
			b.Fatal(err)
		}
		inline := map[string][]byte{"jobs/a/data/1": content(16 << 10)}
		number := uint64(0)
		for b.Loop() {
			number++
			if err := log.Append(b.Context(), &checkpoint.Manifest{Number: number, Term: 1, Inline: inline}); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkEpochWithAFile writes a file of 1 MiB before each manifest.
func BenchmarkEpochWithAFile(b *testing.B) {
	overLatencies(b, func(b *testing.B, s *s3.Storage) {
		log := checkpoint.OpenLog(s, "jobs/a")
		if _, err := log.Latest(b.Context()); err != nil {
			b.Fatal(err)
		}
		file := content(1 << 20)
		number := uint64(0)
		for b.Loop() {
			number++
			err := s.Create(b.Context(), "jobs/a/data/"+strconv.FormatUint(number, 10), func(w io.Writer) error { _, err := w.Write(file); return err })
			if err == nil {
				err = log.Append(b.Context(), &checkpoint.Manifest{Number: number, Term: 1})
			}
			if err != nil {
				b.Fatal(err)
			}
		}
	})
}
