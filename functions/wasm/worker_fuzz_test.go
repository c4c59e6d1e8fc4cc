package wasm

import (
	"errors"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/base/loglimit"
	"github.com/weir-run/weir/internal/guest/worker"
)

// WorkerOf returns the process that runs an instance.
func WorkerOf(i *Instance) *worker.Process { return i.remote.worker.Process }

// ExitAtOnce makes the worker of a module's namespace end with its last instance.
func ExitAtOnce(m *Module) { m.tenant.linger = 0 }

// FuzzWorkerMessages passes arbitrary messages to the server's side of a call. Package collections
// has the same for requests about maps.
func FuzzWorkerMessages(f *testing.F) {
	var p Profile
	p.add(stackKey{host: "log", script: "main\n"}, time.Second)
	samples := p.encode()
	message := func(fields ...int) worker.Message {
		return worker.Message{}.Bytes(worker.Message{}.Int(0).Bytes([]byte("line"))).Bytes(samples).Bytes(nil).Bytes(nil).Int(fields...)
	}
	for _, n := range []int{-1, wasmPage, 1 << 62} {
		for op := range askRelease + 2 {
			done := appendFailure(message(reportDone, n, 0), ErrFuel)
			f.Add([]byte(message(askTake, wasmPage)), []byte(message(op, n)), []byte(done))
		}
	}
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		m := &Module{limits: Limits{}.withDefaults()}
		i := &Instance{log: logBook{Bucket: loglimit.New(func(int, []byte) {}, 1<<10)}}
		r := &remoteInstance{front: i, module: m, within: m.limits.Allowance(), worker: &tenantWorker{Process: &worker.Process{}}}
		r.maxFuel, r.profile, r.deadline = 1000, new(Profile), time.Now().Add(time.Hour)
		for _, message := range [][]byte{first, second, third} {
			if r.handle(message) != nil || r.done {
				break
			}
		}
		if r.grown < 0 || r.grown > r.taken || r.taken > m.limits.Memory || r.within.used.Load() != r.taken || i.spent < 0 || i.spent > r.maxFuel {
			t.Errorf("it has taken %d bytes, grown by %d and spent %d fuel", r.taken, r.grown, i.spent)
		}
		r.profile.Take(nil)
	})
}

func FuzzTrialReport(f *testing.F) {
	for _, report := range []string{
		`{"Meta":{"memory":65536,"extents":[{"size":1}],"description":{"abi":1,"functions":[{"type":"a/b"}]}}}`,
		`{"Meta":{"memory":65536,"extents":[{"size":2}],"description":{"abi":1,"functions":[{"type":"a/b"}]}}}`,
		`{"Meta":{"memory":65536,"extents":[{"size":1}]}}`, `{"Verdict":{"refusal":{"Code":"limit"}}}`, `{"Verdict":{}}`,
	} {
		f.Add([]byte(report), []byte{1})
	}
	f.Fuzz(func(t *testing.T, report, image []byte) {
		var got trial
		err := got.adopt(append(worker.Message{}.Bytes(report), image...), maxImage)
		if _, refused := errors.AsType[*Refusal](err); refused || errors.Is(err, worker.ErrProtocol) {
			return
		}
		if err != nil || got.imageBytes() != int64(len(image)) || got.Memory > maxImage || len(got.Description.Functions) == 0 {
			t.Errorf("got %+v, %v", got.preparedMeta, err)
		}
	})
}
