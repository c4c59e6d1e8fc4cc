package connector_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weir-run/weir/router/internal/testconnector/ledger"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// refuseDuring runs a command during an outage, so that a row is refused after the command's first
// checkpoint.
func (s *shop) refuseDuring(command func() error, meanwhile func()) error {
	s.db.Down.Store(true)
	s.tape.Append(0, []byte(`{"key":"k0","row":"-5"}`))
	time.Sleep(time.Second)
	done := make(chan error, 1)
	go func() { done <- command() }()
	time.Sleep(time.Second)
	meanwhile()
	s.db.Down.Store(false)
	time.Sleep(15 * time.Second)
	return <-done
}

func (s *shop) stop() error { _, err := s.Jobs.Stop(s.t.Context(), "shop"); return err }

func TestLastCheckpointHasTheLettersOfItsRefusedRows(t *testing.T) {
	for _, command := range []string{"stop", "pause", "savepoint"} {
		for _, delivery := range []string{"exactly-once", "at-least-once"} {
			t.Run(command+"/"+delivery, func(t *testing.T) {
				withShop(t, func(t *testing.T, s *shop) {
					edit := []string{"parallelism: 2", "parallelism: 2, delivery: " + delivery}
					s.Deploy(s.job(edit...))
					s.must(nil, s.refuseDuring(func() (err error) {
						switch command {
						case "stop":
							s.must(nil, s.stop())
						case "pause":
							s.must(s.Jobs.Pause(t.Context(), "shop"))
						}
						_, err = s.Jobs.CreateSavepoint(t.Context(), "shop", "last")
						return err
					}, func() {}))
					s.wantLetters(map[string]string{"-5": "column amount"})
					if command == "savepoint" { // the tasks continue
						s.order()
						s.wantEveryRowOnce()
					}
					s.must(nil, s.stop())
					s.must(nil, s.Jobs.Delete(t.Context(), "shop"))
					s.must(s.Jobs.Deploy(t.Context(), s.job(edit...), jobmanager.DeployOptions{Savepoint: "last"}))
					time.Sleep(15 * time.Second)
					s.wantLetters(map[string]string{"-5": "column amount"})
				})
			})
		}
	}
}

func TestStopRecordsRefusedRowsAfterACrash(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		_ = s.refuseDuring(s.stop, func() { s.Crash(); s.Start() }) // the crash interrupts the command
		if state := s.view().State; state != jobmanager.Finished {
			t.Fatalf("the job is %s", state)
		}
		s.wantLetters(map[string]string{"-5": "column amount"})
	})
}

func TestStopDoesNotWaitForTheEndOfTheInput(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		s.must(nil, s.refuseDuring(s.stop, func() {
			s.tape.Append(0, []byte(`{"key":"k0","row":"-6"}`))
			time.Sleep(time.Second)
		}))
		s.wantLetters(map[string]string{"-5": "column amount"})
		s.must(s.Jobs.Resume(t.Context(), "shop"))
		s.order()
		s.wantLetters(map[string]string{"-5": "column amount", "-6": "column amount"})
	})
}

func TestReplacedDestinationLeavesNoRefusedRow(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		ledger.Serve(ledgerURL+"2", password)
		s.Deploy(s.job())
		s.must(nil, s.refuseDuring(func() error {
			_, err := s.Jobs.Deploy(t.Context(), s.job(ledgerURL, ledgerURL+"2"), jobmanager.DeployOptions{})
			return err
		}, func() {}))
		s.wantLetters(map[string]string{"-5": "column amount"})
	})
}

func TestCancelWarnsOfRefusedRows(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.Deploy(s.job())
		s.must(nil, s.refuseDuring(func() error { _, err := s.Jobs.Cancel(t.Context(), "shop"); return err }, func() {}))
		events, err := s.Jobs.Events(t.Context(), "shop", 0, false)
		wantError(t, fmt.Errorf("%v %v", events, err), "no dead letters yet")
		s.must(s.Jobs.Resume(t.Context(), "shop"))
		s.order()
		s.wantLetters(map[string]string{"-5": "column amount"})
	})
}
