package main

import (
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
)

func TestDeployIgnoresALeftoverDocumentUnlessAJobHasSettings(t *testing.T) {
	const module = "kind: weir.v1/module\nspec: {file: app.wasm}\n---\n"
	const ingress = "kind: io.statefun.kafka.v1/ingress\nspec: {id: a/in, address: embedded, topics: [{topic: in, targets: [example/app2]}]}\n"
	dev := newApp(t, "typescript")
	dev.startDev(t)
	a := &app{dir: t.TempDir(), server: dev.server}
	write(t, a.dir, "app.wasm", string(readFile(t, dev.dir+"/app.wasm")))
	write(t, a.dir, "module.yaml", module+ingress)
	wantParts(t, a.fails(t, "deploy", "app.wasm"), "example/app2", "job app would lose its settings")

	a.weir(t, "deploy", "app.wasm", "--no-config")
	for _, leftover := range []string{ingress, "kind: weir.v1/module\nspec: {file: gone.wasm}\n", "kind: [ # example/app\n"} {
		write(t, a.dir, "module.yaml", module+leftover)
		stdout, stderr := a.run(t, usererr.ExitOK, []string{"deploy", "app.wasm"})
		wantParts(t, stdout+stderr, "unchanged", "warning: module.yaml is ignored because it names none of the functions of app.wasm")
	}
	write(t, a.dir, "module.yaml", module+"targets: [example/app]\n")
	wantParts(t, a.fails(t, "deploy", "app.wasm"), "kind is missing")
}
