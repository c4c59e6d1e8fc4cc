package main

import (
	"bufio"
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/weir-run/weir/cmd/weir/internal/server"
)

func TestWorkflowHandlersOnAServer(t *testing.T) {
	a := &upgradeApp{app: *newApp(t, "go")}
	write(t, a.dir, "main.go", string(readFile(t, "testdata/handlers/main.go")))
	write(t, a.dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
	log := &decided{Handler: slog.DiscardHandler, modules: make(chan struct{}, 8)}
	a.startDevIn(t, shellIn(a.dir, func(ctx context.Context, r server.Resources) (*server.Node, error) {
		r.Log, r.PrepareLimit = slog.New(log), patience
		return server.Assemble(ctx, r)
	}))
	go func() { // weir dev blocks unless its output is read
		for a.dev.lines.Scan() {
		}
	}()
	a.weir(t, "invoke", "t/cart", "c", "", "--async")
	<-log.modules // in the interpreter, t/fan could outlast its request's timeout
	for range 2 {
		a.want(t, "6", "invoke", "t/cart#update.add", "c", "3", "--idempotency-key", "once")
	}
	wantParts(t, a.fails(t, "invoke", "t/cart#update.add", "c", "x"), "invalid input")
	wantParts(t, a.fails(t, "invoke", "t/cart#update.ad", "c", "2"), "no handler for this update")
	a.says(t, 0, "scale app --parallelism 2")

	await := followQuery(t, a.server, "t/cart/c/query.sorted")
	await("[6]")
	a.want(t, "4", "workflows", "update", "t/cart", "c", "add", "2") // from a new run of the same child
	await("[4,6]")
	a.want(t, "2", "invoke", "t/cart#update.add", "c", "1")
	await("[2,4,6]")
	a.want(t, "[6,4,2]", "invoke", "t/cart#result", "c", "") // the query has sorted only its copy
	a.want(t, "[2,4,6]", "workflows", "query", "t/cart", "c", "sorted")
	a.says(t, 0, "workflows describe t/cart c", "1 update add completed", "4 received", "2 condition until")
	wantParts(t, a.fails(t, "workflows", "restart", "t/cart", "c"), "the child of step 3 has expired or was replaced")
	a.says(t, 0, "workflows reset t/cart c --to-step 5 --new-keys none", "puts back 1 signal", "joins the existing child")
	a.want(t, "[6,4,2]", "invoke", "t/cart#result", "c", "")
	a.want(t, "5000", "invoke", "t/fan", "f", `{"Type": "t/child", "N": 5000, "Limit": 5000}`)
}

// followQuery subscribes to a handler, and returns a function that waits for a value.
func followQuery(t *testing.T, server, path string) func(value string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, server+"/in/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	return func(value string) {
		for lines.Text() != "data: "+value {
			if !lines.Scan() {
				t.Fatalf("the subscription (%s) ended before %s: %v", response.Status, value, lines.Err())
			}
		}
	}
}
