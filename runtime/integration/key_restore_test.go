package integration_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func mustRestoreKeys(t *testing.T, c *runtimetest.Cluster, function functions.TypeName, at any, keys ...string) jobmanager.KeyChanges {
	t.Helper()
	changes, err := c.Jobs.RestoreKeys(t.Context(), jobmanager.KeyEdit{Job: "job", Function: function}, jobmanager.KeySource{At: fmt.Sprint(at), Keys: keys})
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func saveAsGood(t *testing.T, c *runtimetest.Cluster) {
	t.Helper()
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "good"); err != nil {
		t.Fatal(err)
	}
}

func TestKeyRestoreReplacesOnlyItsKeysAndCanBeUndone(t *testing.T) {
	onEveryBackend(t, shelves, func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 2))
		c.Call("t/shelf", "ann", shelfKeys("0+%05d=x", 0, 1500, 2))
		saveAsGood(t, c.Cluster)
		c.Call("t/shelf", "ann", shelfKeys("0+%05d=x", 1, 1500, 2))
		c.Call("t/shelf", "\xff", "0+a=1")
		c.Call("t/shelf", "bob", "0+a=1")
		plan, err := c.Jobs.RestoreKeys(t.Context(), jobmanager.KeyEdit{Job: "job", Function: shelf, DryRun: true}, jobmanager.KeySource{At: "good", Keys: []string{"bob"}, States: []string{"first"}})
		if got := text(t, plan.Differences); err != nil || got != `[{"function":"t/shelf","key":"bob","state":"first[a]","before":"1"}]` {
			t.Errorf("plan %s, %v", got, err)
		}
		changes := mustRestoreKeys(t, c.Cluster, shelf, "good", "ann", "\xff", "ann")
		expectShelf(t, c.Cluster, 1500, 2)
		expectReply(t, c.Cluster, "t/shelf", "\xff", "0", "{}")
		expectReply(t, c.Cluster, "t/shelf", "bob", "0", "{a=1}")
		mustRestoreKeys(t, c.Cluster, shelf, changes.Undo, "ann")
		expectShelf(t, c.Cluster, 1500, 1)
	})
}

func TestKeyRestoreNeitherRepeatsNorLosesTimers(t *testing.T) {
	reminders := runtimetest.Module{{Type: "t/account", States: []string{"fired:string"}, Run: func(c *runtimetest.Call) error {
		if name, ok := bytes.CutPrefix(c.Value, []byte("later ")); ok {
			c.SendLater("t/account", c.Key, name, time.Minute.Milliseconds(), string(name))
		} else {
			c.Set(0, slices.Concat(c.States[0], c.Value))
		}
		c.Reply(c.States[0])
		return nil
	}}}
	inBubble(t, reminders, func(t *testing.T, c *runtimetest.Cluster) {
		c.Call("t/account", "ann", "later a")
		saveAsGood(t, c)
		time.Sleep(2 * time.Minute)
		expectReply(t, c, "t/account", "ann", "later b", "a")
		if got := text(t, mustRestoreKeys(t, c, account, "good", "ann").Kept); got != `[{"kind":"delayed messages","now":1,"then":1}]` {
			t.Errorf("kept %s", got)
		}
		time.Sleep(2 * time.Minute)
		expectReply(t, c, "t/account", "ann", ".", "b.")
	})
}

func TestKeyRestoreAcrossAMigration(t *testing.T) {
	inBubble(t, numbered, func(t *testing.T, c *runtimetest.Cluster) {
		c.Call("t/account", "ann", "")
		saveAsGood(t, c)
		c.Call("t/account", "ann", "")
		c.Modules["v2"] = worded
		c.Deploy(c.Job("job", "v2", 2))
		expectReply(t, c, "t/account", "ann", "", "n2")
		mustRestoreKeys(t, c, account, "good", "ann")
		expectReply(t, c, "t/account", "ann", "", "n1")

		c.Modules["v3"] = runtimetest.Module{{Type: "t/account", States: []string{"n:string"}, Run: ballast.Run}, ballast}
		c.Deploy(c.Job("job", "v3", 2))
		_, err := c.Jobs.RestoreKeys(t.Context(), jobmanager.KeyEdit{Job: "job", Function: account}, jobmanager.KeySource{At: "good", Keys: []string{"ann"}})
		refused(t, err, "state-incompatible", `state "n" was int64`)
	})
}

func TestKeyRestoreSkipsAnErasedKey(t *testing.T) {
	inBubble(t, shelves, func(t *testing.T, c *runtimetest.Cluster) {
		c.Call("t/shelf", "ann", "0+secret=1")
		c.Call("t/shelf", "bob", "0+a=1")
		saveAsGood(t, c)
		point := mustImport(t, c, shelf, "key,first\nbob,").Undo
		if _, err := c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{Function: shelf, Keys: []string{"ann"}}); err != nil {
			t.Fatal(err)
		}
		mustImport(t, c, shelf, `{"key":"ann","first":{"new":"1"}}`)
		later := mustImport(t, c, shelf, "key,first\nann,").Undo
		if got := mustRestoreKeys(t, c, shelf, later, "ann"); got.Keys != 1 {
			t.Errorf("from after the erasure: %+v", got)
		}
		for _, at := range []any{point, "good"} {
			if got := mustRestoreKeys(t, c, shelf, at, "ann", "bob"); got.Keys != 1 || len(got.Notes) != 1 {
				t.Errorf("from %v: %+v", at, got)
			}
			expectReply(t, c, "t/shelf", "ann", "0", "{new=1}")
			expectReply(t, c, "t/shelf", "bob", "0 0-a", "{a=1}")
		}
	})
}

func TestKeyRestoreReportsAKeyThatNeverExisted(t *testing.T) {
	inBubble(t, numbered, func(t *testing.T, c *runtimetest.Cluster) {
		c.Call("t/account", "ann", "")
		saveAsGood(t, c)
		c.Call("t/account", "bob", "")
		if got := mustRestoreKeys(t, c, account, "good", "typo"); got.Keys != 0 || got.Checkpoint != 0 || len(got.Notes) != 1 {
			t.Errorf("alone: %+v", got)
		}
		if got := mustRestoreKeys(t, c, account, "good", "ann", "bob", "typo"); got.Keys != 2 {
			t.Errorf("with others: %+v", got)
		}
	})
}
