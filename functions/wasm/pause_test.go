package wasm_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions/wasm"
)

func TestAPauseDoesNotCountAgainstTheTimeLimit(t *testing.T) {
	m := load(t, newEngine(t), hostileGuest("loop void br 0 end i32.const 1").bytes(), wasm.Limits{Fuel: hostileFuel})
	for reported, want := range map[time.Duration]string{time.Minute: "fuel spent", 0: "wall-clock limit"} {
		i, pauses := instance(t, m, nil), 0
		i.PauseWith(func() time.Duration {
			pauses++
			time.Sleep(time.Minute)
			return reported
		})
		synctest.Test(t, func(t *testing.T) {
			_, err := i.Call([]byte("hello"))
			if err == nil || !strings.Contains(err.Error(), want) || reported > 0 && (pauses < hostileFuel/slice || strings.Contains(err.Error(), "wall-clock")) {
				t.Errorf("after %d pauses that report %v: %v, want %q", pauses, reported, err, want)
			}
		})
	}
}
