package main

import (
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
)

func TestHistoryDeleteKeepsState(t *testing.T) {
	a := &upgradeApp{app: app{dir: t.TempDir()}}
	write(t, a.dir, "main.ts", `import * as weir from "@weir/sdk";
weir.edition(3);
const n = weir.value("n", weir.int);
weir.handle("a/count", { input: weir.string }, (c) => { n.set(c, (n.get(c) ?? 40) + 1); c.reply(n.get(c)); });
`)
	write(t, a.dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app, history: {functions: [a/count]}}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
	a.startQuietDev(t)
	for _, key := range []string{"ann", "ann", "bob"} {
		a.says(t, 0, "invoke a/count "+key+" x")
	}
	a.says(t, 0, "state erase a/count ann", "history 2", "the histories of other keys", "expire by")
	a.says(t, 0, "history delete app", "a/count 2 3 ", "add --yes")
	a.says(t, usererr.ExitUsage, "history delete app --function= --yes", "--function is empty")
	a.says(t, usererr.ExitFailed, "history delete app --function a/typo --yes", "has never had a function a/typo")
	a.says(t, 0, "stop app")
	a.says(t, 0, "history delete app --function a/count --yes", "a/count 2 3 ", "deleted this history")
	a.says(t, 0, "history delete app", "there is no history to delete")
	a.says(t, 0, "events app", "history of a/count deleted")
	a.says(t, 0, "resume app")
	a.says(t, 0, "invoke a/count ann x", "43")
}
