package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// logins stores a code for 3 hours, and counts the guesses that find one.
var logins = runtimetest.Module{{
	Type: "t/login", States: []string{"code", "guesses", "session", "devices:map[string]bytes"},
	Expires: map[string]*functions.Expiry{
		"code":    {After: functions.AfterWrite, Millis: codeTTL.Milliseconds()},
		"session": {After: functions.AfterUse, Millis: codeTTL.Milliseconds()},
		"devices": {After: functions.AfterWrite, Millis: codeTTL.Milliseconds()},
	},
	Run: func(c *runtimetest.Call) error {
		switch string(c.Value) {
		case "issue":
			c.Set(0, []byte("code"))
			c.Set(2, []byte("session"))
			c.SetEntry(0, "phone", []byte("code"))
		case "forward":
			c.Send("t/login", c.Key+"'s friend", []byte("issue"))
		case "later":
			c.SendLater("t/login", c.Key, []byte("issue"), (3 * time.Hour).Milliseconds(), "")
		case "guess":
			if c.States[0] != nil {
				c.SetInt(1, c.Int(1)+1)
			}
		default:
			c.Reply(fmt.Appendf(nil, "%s,%d,%s,%s", c.States[0], c.Int(1), c.States[2], c.Entries(0)))
		}
		return nil
	},
}}

const codeTTL = 3 * time.Hour

func (o *outside) sendAt(at time.Time, key, value string) {
	o.broker.ProduceRecord("in", runtimetest.Record{Key: []byte(key), Value: []byte(value), Time: at})
	time.Sleep(2 * time.Second)
}

// issueCodes takes 4 hours. The codes of ann, bob and their friends have then expired.
func (o *outside) issueCodes() {
	o.sendAt(time.Now(), "ann", "issue")
	o.sendAt(time.Now(), "ann", "forward")
	o.sendAt(time.Now(), "bob", "issue")
	o.sendAt(time.Now().Add(100*time.Hour), "future", "issue")
	time.Sleep(150 * time.Minute)
	o.sendAt(time.Now(), "bob", "guess")
	time.Sleep(90 * time.Minute)
	o.sendAt(time.Now(), "cid", "issue")
	o.sendAt(time.Now(), "cid", "forward")
}

const validCode, noCode = "code,0,session,phone=code", ",0,,"

func (i *installation) hasCodes(want map[string]string) {
	i.t.Helper()
	for key, want := range want {
		if got := i.Call("t/login", key, ""); string(got.Body) != want {
			i.t.Errorf("%s: %q, %v; want %q", key, got.Body, got.Problem, want)
		}
	}
}

func (i *installation) hasIssuedCodes() {
	i.t.Helper()
	i.hasCodes(map[string]string{
		"ann": noCode, "ann's friend": noCode, "future": noCode, "bob": ",1,session,", "cid": validCode, "cid's friend": validCode,
	})
}

func TestTheReplayOfABackupRevivesNoCode(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		job := original.job("job", "logins", "t/login")
		job.Compatibility = functions.Release070
		original.Deploy(job)
		time.Sleep(time.Second)
		original.backUp("nightly", backup.Complete)
		o.issueCodes()

		next := o.recoverFrom(original, backup.Confirmation{})
		next.hasIssuedCodes()
		time.Sleep(codeTTL - time.Hour)
		next.hasCodes(map[string]string{"cid": ",0,session,"})
	})
}

// An older program may rely on a TTL that outlasts a timer, which also starts again.
func TestWithoutCompatibilityAReplayStartsATTLAgain(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.Deploy(original.job("job", "logins", "t/login"))
		time.Sleep(time.Second)
		original.backUp("nightly", backup.Complete)
		o.issueCodes()

		o.recoverFrom(original, backup.Confirmation{}).hasCodes(map[string]string{"ann": validCode})
	})
}

func TestAnUndoRevivesNoCode(t *testing.T) {
	for _, keepInput := range []bool{false, true} {
		t.Run(fmt.Sprint("keepInput ", keepInput), func(t *testing.T) {
			backupTest(t, func(t *testing.T, o *outside) {
				i := o.install(0)
				job := i.job("job", "logins", "t/login")
				job.Compatibility, job.RestorePoints.KeepInput = functions.Release070, keepInput
				i.Deploy(job)
				u := undoer{i.Cluster, t}
				point := u.keep()
				want := map[string]string{}
				if keepInput {
					i.Call("t/login", "early", "issue")
					i.Call("t/login", "timer", "later")
					want = map[string]string{"early": noCode, "timer": validCode, "late": validCode, "backfill": validCode}
				}
				o.issueCodes()
				if keepInput {
					i.Call("t/login", "late", "issue")
					o.sendAt(time.Now().Add(-100*time.Hour), "backfill", "issue")
				}
				time.Sleep(time.Hour)
				if keepInput {
					u.replayQuietly("job", point)
				} else {
					u.restore(point)
				}
				time.Sleep(time.Minute)
				i.hasIssuedCodes()
				i.hasCodes(want)
			})
		})
	}
}

func TestAJobWithoutATTLServesRequestsDuringTheReplayOfABackup(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.Deploy(original.planning(functions.Release070))
		time.Sleep(time.Second)
		original.backUp("nightly", backup.Complete)
		o.send("reread", "pay")
		o.configure = func(c *taskmanager.Config) {
			c.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				in, err := o.broker.Ingress(r)
				return silentSource{in}, err
			}
		}
		next := o.recoverFrom(original, backup.Confirmation{})
		if got := next.Call("t/planner", "ann", "pay"); got.Problem != nil {
			t.Fatal(got.Problem)
		}
		time.Sleep(time.Second)
		if got := o.takePayments(); got != 1 {
			t.Errorf("%d payments; want that of the request", got)
		}
	})
}
