package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
)

const signingFunctions = `import * as weir from "@weir/sdk";
const secret = weir.config("key");
const utf8 = (text) => new TextEncoder().encode(text);
async function sign(text) {
  const key = await crypto.subtle.importKey("raw", utf8(text), { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return new Uint8Array(await crypto.subtle.sign("HMAC", key, utf8("what do ya want for nothing?"))).toHex();
}
weir.handle("test/sign", { input: weir.string }, weir.replying((ctx) => sign(secret.get(ctx))));
weir.workflow("test/flow", { input: weir.string }, async (wf, key) => {
  const mac = await sign(key === "secret" ? secret.get(wf) : key);
  await wf.sleep(1);
  return mac + " " + new Date(0).toLocaleTimeString("en-US", { timeZone: "Asia/Kathmandu" });
});
weir.handle("test/start", { input: weir.string }, (ctx, key) => ctx.send("test/flow", ctx.key, key));
`

func TestFunctionsReadSecretsThatTheAPIDoesNotShow(t *testing.T) {
	const moduleYAML = "kind: weir.v1/job\nspec: {secrets: {key: '${env:WEIR_SECRET_%s_READABLE}'}}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n"
	const mac = "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843" // RFC 4231, test case 2
	t.Setenv("WEIR_SECRET_KEY_READABLE", "Jefe")
	a := newApp(t, "typescript")
	write(t, a.dir, "main.ts", signingFunctions)
	write(t, a.dir, "module.yaml", fmt.Sprintf(moduleYAML, "KEY"))
	a.startDev(t)
	a.want(t, mac, "invoke", "test/sign", "k", "x")
	if job := a.weir(t, "jobs", "app", "-o", "json"); strings.Contains(job, "Jefe") || !strings.Contains(job, "KEY_READABLE") {
		t.Errorf("want the reference without its value: %s", job)
	}
	wantParts(t, a.weir(t, "invoke", "test/flow", "given", "Jefe"), mac+" 5:30:00 AM")
	a.weir(t, "invoke", "test/start", "read", "secret")
	paused := func() (bool, error) {
		return strings.Contains(a.weir(t, "workflows", "list", "app", "-o", "json"), "cannot read the secret"), nil
	}
	if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, paused); err != nil {
		t.Errorf("a run that read the secret was not paused: %v", err)
	}

	next := t.TempDir()
	write(t, next, "app.wasm", string(readFile(t, a.dir+"/app.wasm")))
	write(t, next, "module.yaml", strings.Replace(fmt.Sprintf(moduleYAML, "UNSET"), "{secrets", "{name: app, secrets", 1))
	wantParts(t, a.fails(t, "deploy", next), `secret "key"`, "not set on the server")
}
