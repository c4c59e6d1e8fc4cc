package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// describedSource declares its types by hand, as a schema library does.
const describedSource = `import * as weir from "@weir/sdk";
weir.edition(3);
function object(defaults: Record<string, unknown>, loose = false): any {
  const parse = (v: any) => ({ ...(loose ? v : {}), ...Object.fromEntries(Object.keys(defaults).map((k) => [k, v[k] ?? defaults[k]])) });
  const schema = () => ({ type: "object", properties: Object.fromEntries(Object.keys(defaults).map((k) => [k, {}])), additionalProperties: loose || undefined });
  return weir.json({ parse, "~standard": { version: 1, vendor: "test", validate: (v: any) => ({ value: parse(v) }), jsonSchema: { input: schema, output: schema } } } as any);
}
const none = undefined;
const user = weir.value("user", object({ name: none, phone: none })), friends = weir.map("friends", weir.string, object({ name: none, phone: none }));
const states = [user, friends];
const trip = weir.value("trip", object({ meters: 0 }, true));
weir.handle("t/user", { input: weir.string, states }, (c, name) => { user.set(c, { name, phone: "555" }); friends.set(c, "bob", { name, phone: "556" }); });
weir.handle("t/van", { input: weir.int, states: [trip] }, (c, n) => trip.set(c, { ["meters"]: n }));
const account = weir.value("account", object({ name: none, limit: none, vip: false, old: "" }));
weir.handle("t/account", { input: weir.bytes, states: [account] }, (c) => c.sendAfter(3_600_000, "t/account#due", c.key, { fee: 1 }));
weir.handleInternal("t/account#due", { input: object({ fee: none }), states: [account] }, () => {});
`

// describedVersion returns a project with more lines in its job's spec, and with edits of its source.
func describedVersion(t *testing.T, spec string, edits ...string) string {
	dir := t.TempDir()
	write(t, dir, "main.ts", strings.NewReplacer(edits...).Replace(describedSource))
	write(t, dir, "module.yaml", strings.Replace(lossModuleYAML, " {name: app}", "\n  name: app\n"+spec, 1))
	return dir
}

const newRules, oldRules = "  compatibility: 0.6.0\n", "  compatibility: 0.4.0\n"

// refusedWith deploys a project, and returns the setting that the refusal offers.
func (a *upgradeApp) refusedWith(t *testing.T, dir string, parts ...string) (setting string) {
	t.Helper()
	_, refusal := a.run(t, usererr.ExitFailed, []string{"deploy", dir})
	wantParts(t, refusal, parts...)
	if strings.Contains(refusal, "allow-non-restored-state") {
		t.Errorf("the refusal recommends accepting all losses: %s", refusal)
	}
	_, setting, _ = strings.Cut(refusal, "in module.yaml:\n")
	setting, _, _ = strings.Cut(setting, "  see docs/")
	return setting
}

func (a *upgradeApp) checked(t *testing.T, dir string) string {
	var view jobmanager.DeployedView
	noError(t, json.Unmarshal([]byte(a.weir(t, "deploy", "--dry-run", "-o", "json", dir)), &view))
	return strings.Join(view.Checked, "\n")
}

func TestALossIsAcceptedByNameAndOnlyOnce(t *testing.T) {
	a := &upgradeApp{app: app{dir: describedVersion(t, newRules)}}
	a.startQuietDev(t)
	a.says(t, 0, "invoke t/user ann Ann")
	a.says(t, 0, "invoke t/van v1 500")
	wantParts(t, a.checked(t, describedVersion(t, "", "meters: 0", "meters: 0, fuel: none")), "no loss in 3 stored values")

	const from = "const states = [user, friends];"
	migration := func(convert string) string {
		return `const next = () => object({ fullName: none, phone: none }), convert = (o: any) => (` + convert + `);
const states = [weir.migrate(weir.value("user2", next()), user, convert), weir.migrate(weir.map("friends2", weir.string, next()), friends, convert)];`
	}
	forgets := migration("{ fullName: o.name }")
	a.refusedWith(t, describedVersion(t, "", from, forgets), "- dropped $.phone in state user of t/user", "- dropped $.phone in state friends of t/user")
	a.says(t, 0, "deploy --dry-run "+describedVersion(t, oldRules, from, forgets), `the migration drops $.phone in 1 of 1 checked value, as for key "ann"`)
	copies := describedVersion(t, "", from, migration("{ fullName: o.name, phone: o.phone }"))
	a.says(t, 0, "deploy --dry-run "+copies, "is unchecked", `{"name":"Ann","phone":"556"} -> {"fullName":"Ann","phone":"556"}`)
	if checked := a.checked(t, copies); strings.Contains(checked, "no loss") {
		t.Errorf("the plan vouches for a migration: %s", checked)
	}

	const meters = "unread $.meters in state trip of t/van"
	a.says(t, 0, "deploy --dry-run "+describedVersion(t, oldRules, "meters: 0", "km: 0"), "does not read $.meters")
	setting := a.refusedWith(t, describedVersion(t, "", "meters: 0", "km: 0"), meters)
	a.refusedWith(t, describedVersion(t, setting, "meters: 0", "km: 0", `"user", object({ name: none,`, `"user", object({`), "- unread $.name in state user")
	a.says(t, 0, "deploy "+describedVersion(t, setting, "meters: 0", "km: 0"), "accepted loss: "+meters) // version 2
	a.says(t, 0, "deploy "+describedVersion(t, setting, "meters: 0", "km: 0, meters: 0"), "can be removed")
	renewed := a.refusedWith(t, describedVersion(t, setting, "meters: 0", "km: 0"), meters+" (loss 2")
	a.says(t, 0, "deploy --dry-run "+describedVersion(t, renewed, "meters: 0", "km: 0"), "accepted loss")

	a.says(t, 0, "deploy "+describedVersion(t, "", "meters: 0", "km: 0, meters: 0"))
	a.says(t, usererr.ExitFailed, "rollback app --to 2", "weir rollback app@default --to 2 \\ --accept-loss '"+meters+"'")
	a.weir(t, "rollback", "app@default", "--to", "2", "--accept-loss", meters)
}

func TestADroppedFieldIsSearchedForInALargeJob(t *testing.T) {
	a := &upgradeApp{app: app{dir: describedVersion(t, newRules)}}
	a.startQuietDev(t)
	var rows strings.Builder
	for i := 1000; i < 2000; i++ {
		rest := `"vip":false`
		if i == 1234 { // its key group is outside the sample
			rest = `"vip":true,"limit":5`
		}
		fmt.Fprintf(&rows, `{"key":"k%d","states":{"account":{"name":"%s",%s,"old":""}}}`+"\n", i, strings.Repeat("x", 10_000), rest)
	}
	dir := t.TempDir()
	write(t, dir, "in.jsonl", rows.String())
	a.weir(t, "state", "import", "t/account", filepath.Join(dir, "in.jsonl"), "--yes")
	a.says(t, 0, "invoke t/account k1234 x")

	if checked := a.checked(t, describedVersion(t, "", "vip: false", "vip: false, more: none")); strings.Contains(checked, "no loss") {
		t.Errorf("the plan vouches for values outside the sample: %s", checked)
	}
	a.says(t, 0, "deploy --dry-run "+describedVersion(t, "", `, old: ""`, ""), `searched all of state "account" of t/account (1000 values)`, "only defaults")
	rare := []string{"limit: none", "overdraft: none", "fee: none", "cost: none"}
	found := []string{`does not read $.limit in 1 of 1000 checked values, as for key "k1234"`, "t/account#due: this version does not read $.fee in 1 of 1"}
	a.refusedWith(t, describedVersion(t, "", rare...), found...)
	// Under the old rules, only a field that the sample has refuses the version.
	a.says(t, 0, "deploy --dry-run "+describedVersion(t, oldRules, rare...), found...)
	a.refusedWith(t, describedVersion(t, oldRules, "vip: false,", ""), "does not read $.vip in 1 of 1000")

	forgets := []string{"states: [account]", "states: [next]", `weir.handle("t/account"`, `const next = weir.migrate(weir.value("account2",
  object({ name: none, limit: none })), account, (o: any) => ({ name: o.name })); weir.handle("t/account"`}
	a.refusedWith(t, describedVersion(t, "", forgets...), "the migration drops $.limit in 1 of ", `"k1234"`)
}
