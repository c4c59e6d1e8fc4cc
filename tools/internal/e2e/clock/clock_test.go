//go:build linux && amd64

package clock_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/clock"
)

// asked has this program tell the time in place of its tests.
const asked = "WEIR_TELL_TIME"

func TestMain(m *testing.M) {
	if os.Getenv(asked) == "" {
		os.Exit(m.Run())
	}
	began := time.Now()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(time.Now().UnixMicro(), time.Since(began).Microseconds())
	}
}

// watch is a process that tells its time when it is asked.
type watch struct {
	t     *testing.T
	began time.Time // before it was started
	age   int64     // by its monotonic clock, in µs, when it was last asked
	in    io.Writer
	out   io.Reader
}

func start(t *testing.T, begin func(*exec.Cmd) error) *watch {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), asked+"=1")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	w := &watch{t: t, began: time.Now(), in: in, out: out}
	if err := begin(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := in.Close(); err != nil {
			t.Error(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	return w
}

// goes fails the test unless the wall clock is as far ahead of that of this process, and the monotonic one goes as here.
func (w *watch) goes(ahead time.Duration) {
	w.t.Helper()
	var wall, age int64
	before := time.Now()
	if _, err := fmt.Fprintln(w.in); err != nil {
		w.t.Fatal(err)
	}
	if _, err := fmt.Fscan(w.out, &wall, &age); err != nil {
		w.t.Fatal(err)
	}
	if told := time.UnixMicro(wall).Add(-ahead); told.Before(before.Truncate(time.Microsecond)) || told.After(time.Now()) {
		w.t.Errorf("the clock is %v ahead, want %v", time.UnixMicro(wall).Sub(before), ahead)
	}
	if most := time.Since(w.began).Microseconds(); age < w.age || age > most {
		w.t.Errorf("by its monotonic clock a process has run for %d µs; want %d to %d", age, w.age, most)
	}
	w.age = age
}

func TestAClockIsWrongForItsProcessAloneUntilItIsRight(t *testing.T) {
	var c clock.Clock
	wrong, other := start(t, c.Start), start(t, (*exec.Cmd).Start)
	wrong.goes(0)
	for _, minutes := range []int8{47, -59, 0} {
		if err := c.Set(minutes); err != nil {
			t.Fatal(err)
		}
		wrong.goes(time.Duration(minutes) * time.Minute)
		other.goes(0)
	}
}

func TestAProcessThatStartsWithAWrongClockHasItFromTheBeginning(t *testing.T) {
	var c clock.Clock
	if err := c.Set(-12); err != nil {
		t.Fatal(err)
	}
	start(t, c.Start).goes(-12 * time.Minute)
	start(t, c.Start).goes(-12 * time.Minute)
}

func TestAClockCanBeSetAfterItsProcessHasEnded(t *testing.T) {
	var c clock.Clock
	cmd := exec.Command("/proc/self/exe", "-test.run=^$")
	if err := c.Start(cmd); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	if err := c.Set(5); err != nil {
		t.Error(err)
	}
}
