package main

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
)

// startsSource is a release in which AMOUNT is the name of a field. The first turn of t/stuck fails.
const startsSource = `import * as weir from "@weir/sdk";
weir.edition(3);
const input = weir.json({ parse: (v: any) => ({ AMOUNT: v.AMOUNT ?? 0 }) });
weir.handle("t/subscribe", { input: weir.int }, (c, n) => {
  c.sendAfter(3_600_000, "t/renew", c.key, { AMOUNT: n, note: "no release reads this" });
  c.send("t/stuck", c.key, { AMOUNT: n });
  c.send("t/sleep", c.key, { AMOUNT: n });
});
weir.workflow("t/stuck", { input }, async () => { throw new Error("bug"); });
weir.workflow("t/sleep", { input }, (wf) => wf.sleep(3_600_000));
weir.workflow("t/renew", { input }, async (wf, bill) => bill.AMOUNT);`

// release returns a project with the given source and compatibility.
func release(t *testing.T, source, compatibility string) string {
	dir := t.TempDir()
	write(t, dir, "main.ts", source)
	write(t, dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app, compatibility: "+compatibility+"}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
	return dir
}

func TestADeploymentChecksPendingStarts(t *testing.T) {
	first, renamed := strings.ReplaceAll(startsSource, "AMOUNT", "cents"), strings.ReplaceAll(startsSource, "AMOUNT", "amount")
	a := &upgradeApp{app: app{dir: release(t, first, "0.6.0")}}
	a.startQuietDev(t)
	a.says(t, 0, "invoke t/subscribe ann 4200")
	a.says(t, 0, "workflows signal t/sleep ann unused")
	const loss = ": this version does not read $.cents in 1 of 1 checked message"
	a.says(t, usererr.ExitFailed, "deploy "+release(t, renamed, "0.7.0"), "pending messages for t/renew"+loss, "pending messages for t/stuck"+loss)
	withoutRenew, _, _ := strings.Cut(first, `weir.workflow("t/renew"`)
	a.says(t, usererr.ExitFailed, "deploy "+release(t, withoutRenew, "0.7.0"), "pending messages for t/renew: this version removes the function")
	a.says(t, 0, "deploy "+release(t, strings.ReplaceAll(first, "bug", "another bug"), "0.7.0"), "2 pending messages")
	a.says(t, 0, "deploy "+release(t, renamed, "0.6.0"), "pending messages for t/renew"+loss)
}
