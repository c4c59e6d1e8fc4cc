package machine_test

import (
	"os"
	"testing"

	"github.com/weir-run/weir/tools/internal/bench/machine"
)

func TestAProcessHasUsedMemoryAndTheMachineMoreTimeThanIt(t *testing.T) {
	u, err := machine.Used(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if busy, _ := machine.Spent(); u.Resident < 1<<20 || u.Resident > 1<<30 || u.CPU < 0 || busy < u.CPU {
		t.Errorf("%v bytes, %v s of the %v s that all took", u.Resident, u.CPU, busy)
	}
}

func TestAProcessThatIsNotThereHasNoUsage(t *testing.T) {
	if _, err := machine.Used(-1); err == nil {
		t.Error("no error")
	}
}
