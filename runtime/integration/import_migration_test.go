package integration_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// deployCents saves n = 5 for the keys a, b and c, and then migrates n to cents. A message adds its length.
func deployCents(t *testing.T, c *runtimetest.Cluster, others ...string) {
	t.Helper()
	mustImport(t, c, account, "key,n\na,5\nb,5\nc,5")
	saveAsGood(t, c)
	states := append([]string{"cents:int64", "n:int64"}, others...)
	c.Modules["v2"] = runtimetest.Module{{Type: "t/account", States: states, Moves: []string{"n"}, Run: func(c *runtimetest.Call) error {
		if c.States[1] != nil && c.States[0] == nil {
			c.SetInt(0, 100*c.Int(1))
			c.Set(1, nil)
		}
		c.SetInt(0, c.Int(0)+int64(len(c.Value)))
		c.Reply(fmt.Append(nil, c.Int(0)))
		return nil
	}}, ballast}
	c.Deploy(c.Job("job", "v2", 2))
}

func restoreStates(t *testing.T, c *runtimetest.Cluster, key string, states ...string) error {
	_, err := c.Jobs.RestoreKeys(t.Context(), jobmanager.KeyEdit{Job: "job", Function: account}, jobmanager.KeySource{At: "good", Keys: []string{key}, States: states})
	return err
}

func mustImportWith(t *testing.T, c *runtimetest.Cluster, file string, options jobmanager.FileOptions) {
	t.Helper()
	if _, err := c.Jobs.ImportState(t.Context(), jobmanager.KeyEdit{Job: "job", Function: account}, strings.NewReader(file), options); err != nil {
		t.Fatal(err)
	}
}

func TestImportAndRestoreReplaceBothNamesOfAState(t *testing.T) {
	inBubble(t, numbered, func(t *testing.T, c *runtimetest.Cluster) {
		deployCents(t, c, "tags:list[string]")
		for key, state := range map[string]string{"a": "cents", "b": "n"} {
			expectReply(t, c, "t/account", key, "+", "501")
			if err := restoreStates(t, c, key, state); err != nil {
				t.Fatal(err)
			}
			expectReply(t, c, "t/account", key, "", "500")
		}
		mustImport(t, c, account, `{"key":"c","cents":null}`)
		expectReply(t, c, "t/account", "c", "", "0")
		mustImportWith(t, c, `{"key":"a","states":{"n":9}}`, jobmanager.FileOptions{Ignore: []string{"cents"}})
		expectReply(t, c, "t/account", "a", "", "500")
	})
}

func TestImportAndRestoreDoNotGuessTheTargetOfAMigration(t *testing.T) {
	inBubble(t, numbered, func(t *testing.T, c *runtimetest.Cluster) {
		deployCents(t, c, "name:string", "tags:list[string]")
		expectReply(t, c, "t/account", "a", "+", "501")
		refused(t, restoreStates(t, c, "a", "cents"), "state-incompatible", "states: n, name")
		refused(t, restoreStates(t, c, "a", "n"), "state-incompatible", "states: cents, name")
		for file, want := range map[string]string{`{"key":"c","cents":null}`: "weir state migrate", `{"key":"a","n":1}`: "new name"} {
			_, err := importFrom(t, c, account, strings.NewReader(file))
			refused(t, err, "state-incompatible", want)
		}
		mustImport(t, c, account, `{"key":"a","cents":7}`+"\n"+`{"key":"c","tags":["x"]}`)
		expectReply(t, c, "t/account", "a", "", "7")
		expectReply(t, c, "t/account", "c", "", "500")
		mustRestoreKeys(t, c, account, "good", "a")
		expectReply(t, c, "t/account", "a", "", "500")
	})
}

func TestImportOfAnExportFromBeforeATypeChange(t *testing.T) {
	declaring := func(states ...string) runtimetest.Module {
		return runtimetest.Module{{Type: "t/account", States: states, Run: ballast.Run}, ballast}
	}
	for _, kind := range []string{"int64", "json"} {
		inBubble(t, declaring("n:string"), func(t *testing.T, c *runtimetest.Cluster) {
			mustImport(t, c, account, "key,n\na,5")
			old := exportOf(t, c, account)
			c.Modules["v2"], c.Modules["v3"] = declaring("n:"+kind, "n:string:string"), declaring("n:"+kind)
			c.Deploy(c.Job("job", "v2", 2))
			mustImport(t, c, account, `{"key":"a","n":"7"}`)
			if got := mustImport(t, c, account, exportOf(t, c, account)); got.Same != 1 || len(got.Notes) > 0 {
				t.Errorf("a current export: %+v", got)
			}
			_, err := importFrom(t, c, account, strings.NewReader(old))
			if kind == "json" {
				refused(t, err, "import-invalid", "--type n=string")
				mustImportWith(t, c, old, jobmanager.FileOptions{Types: map[string]string{"n": "string"}})
			}
			if got := exportOf(t, c, account); got != `{"key":"a","states":{"n:string":"5"}}`+"\n" {
				t.Errorf("%s: got %s, %v", kind, got, err)
			}
			c.Deploy(c.Job("job", "v3", 2))
			_, err = importFrom(t, c, account, strings.NewReader(old))
			refused(t, err, "import-invalid", "string")
		})
	}
}
