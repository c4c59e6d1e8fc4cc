package integration_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/sdk/abi"
)

func TestARedriveDeliversOnlyClaimsThatTheJobSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		j.Configure = nil // takes letters of any size
		j.crash()
		j.Deploy(j.Job("job", "v1", 3))
		if _, err := j.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/flaky", Key: []byte("k"), Body: []byte("1"), Claims: `{"sub":"ann"}`}); err != nil {
			t.Fatal(err)
		}
		j.expect(1, 1)
		genuine := j.last
		for name, value := range map[string]string{
			abi.HeaderClaims: `{"sub":"eve"}`, deadletter.HeaderFunction: "t/fan", deadletter.HeaderKey: "other",
			deadletter.HeaderIdempotency: "again", deadletter.HeaderSignature: "",
		} {
			changed := genuine
			changed.Headers = slices.Clone(genuine.Headers)
			changed.Headers[slices.IndexFunc(changed.Headers, func(h router.Header) bool { return h.Key == name })].Value = []byte(value)
			j.publish(changed)
		}
		j.publish(router.Record{Key: genuine.Key, Value: []byte("2"), Time: genuine.Time, Headers: genuine.Headers})
		j.publish(genuine) // a copy must not run a second time
		forged := j.expect(1, 8)[1]
		_, err := j.Jobs.Redrive(t.Context(), "job", []string{forged.ID})
		if err == nil || !strings.Contains(err.Error(), "signature") || !strings.Contains(forged.Cause, "signature") {
			t.Errorf("a changed letter has the cause %q, and its redrive returned %v", forged.Cause, err)
		}
		j.redrive(jobmanager.RedriveView{Redriven: 1, Failed: 1, Unfit: 6})
		j.expect(1, 9)

		j.recreate("saved", j.Job("job", "v1", 2), "saved")
		j.fixed.Store(true)
		j.seen = nil
		j.redrive(jobmanager.RedriveView{Redriven: 1}, j.expect(1, 9)[8].ID)
		j.redrive(jobmanager.RedriveView{Skipped: 1, Unfit: 6})
		if j.expect(0, 9); len(j.seen) != 1 || !strings.Contains(j.seen[0], `:claims={"sub":"ann"}`) {
			t.Errorf("the function received %q", j.seen)
		}
	})
}
