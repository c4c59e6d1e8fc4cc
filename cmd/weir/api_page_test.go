package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// openAPI is the part of the server's OpenAPI document that the reference page shows.
type openAPI struct {
	Paths map[string]map[string]struct {
		Summary    string
		Permission struct{ Role, Scope string } `json:"x-weir-permission"`
	}
	Components struct {
		Schemas map[string]struct {
			Properties map[string]struct{ Description string }
		}
	}
}

// apiReference returns the fields of a quota, and a table of the routes.
func apiReference(t *testing.T) string {
	response, err := http.Get(newStage(t).server.URL + "/v1/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var api openAPI
	if err := json.NewDecoder(response.Body).Decode(&api); err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	page.WriteString("\n| Field | Meaning |\n|---|---|\n")
	quota := api.Components.Schemas["Quota"].Properties
	if len(quota) == 0 {
		t.Fatal("the OpenAPI document has no schema Quota")
	}
	for _, name := range slices.Sorted(maps.Keys(quota)) {
		if name != "$schema" {
			fmt.Fprintf(&page, "| `%s` | %s |\n", name, quota[name].Description)
		}
	}
	page.WriteString("\n## All routes\n\n| Route | Role | Purpose |\n|---|---|---|\n")
	for _, path := range slices.Sorted(maps.Keys(api.Paths)) {
		if rest, ok := strings.CutPrefix(path, "/v1/namespaces/{tenant}"); ok && api.Paths["/v1"+rest] != nil {
			continue // the introduction covers these
		}
		for _, method := range slices.Sorted(maps.Keys(api.Paths[path])) {
			operation := api.Paths[path][method]
			role := operation.Permission.Role
			if operation.Permission.Scope == "cluster" {
				role += " in `*`"
			}
			fmt.Fprintf(&page, "| `%s %s` | %s | %s |\n", strings.ToUpper(method), path, role, operation.Summary)
		}
	}
	return page.String()
}
