package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
)

// fanOutSource has a workflow whose runs start children without end.
const fanOutSource = `import * as weir from "@weir/sdk";
weir.edition(3);
weir.workflow("team/crawl", { input: weir.string }, async (wf, page) => {
  await wf.map([0, 1, 2, 3, 4, 5, 6, 7], async () => (await wf.child("team/crawl", page)).text().length);
  return 0;
});
weir.handle("team/begin", { input: weir.string }, (c, page) => c.send("team/crawl", c.key, page));
`

func TestThePurgeOfAFanOutPrintsTheCommandThatDropsItsStarts(t *testing.T) {
	a := &upgradeApp{app: app{dir: t.TempDir()}}
	write(t, a.dir, "main.ts", fanOutSource)
	write(t, a.dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app}\n---\nkind: weir.v1/module\nspec: {file: app.wasm, limits: {time: 5s}}\n")
	a.startQuietDev(t)
	a.says(t, 0, "quota set default --storage 3MB")
	a.says(t, 0, "invoke team/begin a "+strings.Repeat("x", 5000))
	a.awaitOutput(t, "stalled", "jobs", "app")
	a.says(t, 0, "quota set default --storage 1") // so that the purge makes no room for the starts
	a.says(t, 0, "messages count app", "team/crawl start queued", " old)", "up to 4 times")
	a.says(t, 0, "messages list app -n 1 --starts", "start queued team/crawl", "xxxx", "1 of", " old)")
	a.says(t, usererr.ExitUsage, "messages drop app --yes", "or pass --all")
	a.says(t, usererr.ExitUsage, "messages drop app --prefix= --all --yes", "--prefix is empty")
	a.says(t, usererr.ExitFailed, "messages drop app --function team/typo --yes", "has no function team/typo")

	purged := a.weir(t, "workflows", "purge", "team/crawl", "--all", "--force")
	command := regexp.MustCompile(`weir (messages drop .*)`).FindStringSubmatch(purged)
	if command == nil {
		t.Fatalf("the purge names no command:\n%s", purged)
	}
	if strings.Count(purged, "unread signal") != listedPurges || !strings.Contains(purged, "not listed") {
		t.Errorf("the purge should list %d runs:\n%s", listedPurges, purged)
	}
	a.says(t, 0, command[1], "would drop", " old)", "add --yes")
	a.says(t, 0, command[1]+" --yes", "dropped")
	a.says(t, 0, "messages count app --starts", "0 pending messages")
	a.says(t, 0, "events app", `pending messages dropped (function "team/crawl", starts)`)
}
