//go:build statefun

package statefun

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	sdk "github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const pendingModule = `kind: weir.v1/job
spec: {name: pending, parallelism: 2}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: remote/*, urlPathTemplate: "%s/{function.name}", transport: {pool_size: %d}}
`

// BenchmarkPendingRemoteCalls reports the server's peak resident memory when 10,000 addresses wait
// for a stalled function: with the default pool, and with a connection for each. It needs Linux and
// -benchtime 1x.
func BenchmarkPendingRemoteCalls(b *testing.B) {
	const calls = 10_000
	for _, pool := range []int{1024, calls} {
		b.Run(fmt.Sprint("pool=", pool), func(b *testing.B) { pendingCalls(b, calls, pool) })
	}
}

func pendingCalls(b *testing.B, calls, pool int) {
	arrived, resume := make(chan struct{}, 2*calls), make(chan struct{})
	mux := http.NewServeMux()
	mux.Handle("/start", must(fanOut(calls)))
	mux.HandleFunc("/wait", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // lets the server notice a closed connection
		w.Header().Set("Content-Type", "application/octet-stream")
		arrived <- struct{}{}
		select {
		case <-resume:
		case <-r.Context().Done():
		}
	})
	function := httptest.NewServer(mux)
	defer function.Close()
	check := func(err error) {
		if b.Helper(); err != nil {
			b.Fatal(err)
		}
	}
	dir := b.TempDir()
	check(os.WriteFile(filepath.Join(dir, "module.yaml"), fmt.Appendf(nil, pendingModule, function.URL, pool), 0o644))
	server := must(binary.Start(b.Context(), binary.Config{Path: must(binary.Find()), Data: b.TempDir()}))
	defer func() { check(server.Kill()) }()
	check(server.Deploy(b.Context(), dir, "pending"))
	report := func(unit string) { b.ReportMetric(must(machine.PeakResident(server.PID()))/1e6, unit) }
	report("MB-before")
	must(server.Invoke(b.Context(), "remote/start", "all", nil))
	for i := range calls {
		if <-arrived; i+1 == min(2*pool, calls) {
			report("MB-pending")
			close(resume)
		}
	}
	report("MB-peak")
}

// fanOut serves remote/start, which sends 100 bytes to each of the given number of keys.
func fanOut(keys int) (http.Handler, error) {
	builder := sdk.StatefulFunctionsBuilder()
	err := builder.WithSpec(sdk.StatefulFunctionSpec{
		FunctionType: sdk.TypeNameFrom("remote/start"),
		Function: sdk.StatefulFunctionPointer(func(ctx sdk.Context, _ sdk.Message) error {
			for key := range keys {
				target := sdk.Address{FunctionType: sdk.TypeNameFrom("remote/wait"), Id: fmt.Sprint(key)}
				ctx.Send(sdk.MessageBuilder{Target: target, Value: strings.Repeat("x", 100)})
			}
			return nil
		}),
	})
	return builder.AsHandler(), err
}
