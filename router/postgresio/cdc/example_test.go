//go:build postgres

package cdc_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
)

func TestExampleEnrichesEveryOrder(t *testing.T) {
	t.Parallel()
	const example = "../../../examples/enrich"
	ctx, dir := t.Context(), t.TempDir()
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(example, name))
		must(t, err)
		return string(text)
	}
	s := newSchema(t, read("schema.sql"))
	job := strings.NewReplacer("localhost:5432", server.Address, "table: ", "table: MINE.", "name: enrich", "name: MINE").Replace(read("module.yaml"))
	must(t, os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(s.expand(job)), 0o600))
	must(t, guest.Build(ctx, filepath.Join(dir, "enrich.wasm"), example))
	path, err := binary.Find()
	must(t, err)
	weir, err := binary.Start(ctx, binary.Config{Path: path, Data: t.TempDir(), Log: t.Output()})
	must(t, err)
	defer weir.Kill()
	command := func(verb string) string {
		out, err := weir.Command(ctx, dir, verb, s.name)
		must(t, err)
		return out
	}
	const complete = "SELECT NOT EXISTS (SELECT o.id, name, country, cents FROM orders o JOIN customers c ON c.id = customer_id EXCEPT TABLE invoices)"
	must(t, weir.Deploy(ctx, dir, s.name))
	s.awaitTrue(complete)

	must(t, weir.Kill())
	s.query("INSERT INTO customers VALUES (3000, 'Ann', 'FR'); INSERT INTO orders VALUES (3000, 3000, 1), (3001, 7, 2)")
	must(t, weir.Restart(ctx))
	s.awaitTrue(complete)

	command("stop")
	await(t, "the retained WAL", func() bool { return strings.Contains(command("jobs"), "for ingress orders, by replication slot weir_") })
	response, err := http.Get(weir.URL + "/metrics")
	must(t, err)
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); !regexp.MustCompile(`sourceRetained.*ingress="orders".* [1-9]`).Match(text) {
		t.Errorf("no metric has the retained WAL: %v", err)
	}
	command("delete")
	s.awaitTrue("SELECT count(*) = 0" + mySlots)
}
