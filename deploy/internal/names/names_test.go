package names

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
)

// catalogOf returns a Catalog with the given namespaces by ID.
func catalogOf(owners map[string]string) *Catalog {
	return &Catalog{
		IDs: func(context.Context) ([]string, error) { return slices.Collect(maps.Keys(owners)), nil },
		Owner: func(_ context.Context, id string) (string, bool, error) {
			namespace, exists := owners[id]
			return namespace, exists, nil
		},
		Legacy: func(_ context.Context, id string) (bool, error) { return id == "old", nil },
	}
}

// viewFor returns the view of a caller with the given namespaces, or with all if there are none.
func viewFor(c *Catalog, namespaces ...string) *View {
	return &View{Catalog: c, Visible: func(n string) bool { return len(namespaces) == 0 || slices.Contains(namespaces, n) }}
}

var owners = map[string]string{
	"orders": "red", "orders@blue": "blue", "orders@green": "green", "plain": "red", "lone@blue": "blue",
	"orders~shadow": "red", "orders@blue~shadow": "blue",
	"copied": "red", "copied@red": "red", "damaged": "", "damaged@red": "red",
	"copied@blue": "blue", "old": "red", "old@blue": "blue",
}

func TestEveryDisplayedNameResolvesToItsID(t *testing.T) {
	for _, namespaces := range [][]string{nil, {"red"}, {"blue"}, {"red", "blue"}, {"blue", "green"}} {
		for _, scope := range append(namespaces, "") {
			v := viewFor(catalogOf(owners), namespaces...)
			v.Scope = scope
			for id, namespace := range owners {
				inView := v.Visible(namespace) && (scope == "" || scope == namespace)
				name := v.Display(t.Context(), id, "")
				if got, err := v.Resolve(t.Context(), name, ""); inView && (got != id || err != nil) {
					t.Errorf("caller in %v, scope %q: %s is displayed as %s, which resolves to %q, %v", namespaces, scope, id, name, got, err)
				}
			}
		}
	}
}

func TestAmbiguityNamesOnlyVisibleNamespaces(t *testing.T) {
	v := viewFor(catalogOf(owners), "red", "green")
	_, err := v.Resolve(t.Context(), "orders", "blue")
	if e, ok := errors.AsType[*AmbiguousError](err); !ok || !slices.Equal(e.Choices, []string{"orders@green", "orders@red"}) {
		t.Errorf("got %v", err)
	}
}

func TestConcurrentCreationsGetOneIDPerNamespace(t *testing.T) {
	c := catalogOf(nil)
	claim := func(namespace, want string) func() {
		t.Helper()
		id, release, err := viewFor(c).Claim(t.Context(), "orders", namespace, false)
		if id != want || err != nil {
			t.Fatalf("%s got %q, %v; want %s", namespace, id, err, want)
		}
		return release
	}
	red, blue := claim("red", "orders"), claim("blue", "orders@blue")
	claim("red", "orders")()
	red()
	claim("blue", "orders@blue")()
	blue()
	claim("green", "orders")()
}
