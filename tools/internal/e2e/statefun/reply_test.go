//go:build statefun

package statefun

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	protocol "github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const replyModule = `kind: weir.v1/job
spec: {name: reply, restorePoints: {keepInput: true}}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: py/count, urlPathTemplate: "http://%s/statefun", replies: true}
`

// BenchmarkPythonReply compares the median latency of a Python counter's reply with the sum of its
// parts: a direct request to the service, and the reply of a WASM counter in the same job. In each
// iteration, one client makes 100 requests of each kind.
func BenchmarkPythonReply(b *testing.B) {
	w, at := newWorld(b), must(loopback.Free(1))[0]
	w.serve(at, *sdks+"/.venv/bin/python", "testdata/hop.py")
	w.check(guest.Build(w.ctx, w.dir+"/guest.wasm", "./testdata/guest"))
	w.check(os.WriteFile(w.dir+"/module.yaml", fmt.Appendf(nil, replyModule, at), 0o644))
	w.start(binary.Config{})
	w.check(w.server.Deploy(w.ctx, w.dir, "reply"))

	var direct protocol.Request
	direct.Reset(protocol.Address{Namespace: []byte("py"), Name: []byte("count"), ID: []byte("k")})
	direct.State([]byte("count"), protocol.TypedValue{Type: []byte("io.statefun.types/long"), Present: true})
	direct.Invocation(protocol.Caller([]byte("direct")), protocol.TypedValue{Type: []byte(protocol.BytesType), Present: true})
	kinds := []struct {
		name, url string
		body      []byte
		times     []time.Duration
	}{
		{name: "python", url: w.server.DataPlane + "/in/py/count/k"},
		{name: "wasm", url: w.server.DataPlane + "/in/chain/count/k"},
		{name: "service", url: "http://" + at + "/statefun", body: direct.Bytes()},
	}
	for b.Loop() {
		for i := range 100 * len(kinds) {
			k, start := &kinds[i/100], time.Now()
			response := must(http.Post(k.url, "application/octet-stream", bytes.NewReader(k.body)))
			reply := must(io.ReadAll(response.Body))
			w.check(response.Body.Close())
			k.times = append(k.times, time.Since(start))
			if string(reply) != strconv.Itoa(len(k.times)) && !bytes.Contains(reply, []byte("direct")) {
				b.Fatalf("reply %d of %s: %q", len(k.times), k.name, reply)
			}
		}
	}
	median := map[string]float64{}
	for _, k := range kinds {
		slices.Sort(k.times)
		median[k.name] = k.times[len(k.times)/2].Seconds() * 1000
		b.ReportMetric(median[k.name], k.name+"-p50-ms")
	}
	b.ReportMetric(median["python"]/(median["service"]+median["wasm"]), "ratio")
}
