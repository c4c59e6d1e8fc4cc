// Package names translates between the names that clients use and the cluster-wide IDs of jobs and
// savepoints. Package qualified describes the IDs.
package names

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/internal/base/qualified"
)

// Catalog is the set of jobs, or that of savepoints. It stores nothing: the name N in namespace S
// has either the ID N@S or the ID N, and whatever has the latter records its own namespace.
// It is safe for concurrent use.
type Catalog struct {
	Kind string // "job" or "savepoint"
	// IDs lists at least the qualified IDs. If it is nil, there are none.
	IDs func(context.Context) ([]string, error)
	// Owner returns the namespace of a plain ID. It is empty if the data is too damaged to tell.
	Owner func(ctx context.Context, id string) (namespace string, exists bool, err error)
	// Legacy reports whether a plain ID is from a release with cluster-wide names. Its clients know
	// no other name for it, so that name is never ambiguous. It is required if IDs is set.
	Legacy func(ctx context.Context, id string) (bool, error)

	mu     sync.Mutex
	claims map[string]map[string]*claim // creations in progress, by name and namespace
}

type claim struct {
	id      string // empty until it is chosen
	holders int
}

// Entry is an existing job or savepoint.
type Entry struct{ ID, Namespace string }

// AmbiguousError reports a name that the caller can see in several namespaces.
type AmbiguousError struct {
	Kind, Name string
	Choices    []string
}

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("%d namespaces have a %s named %s; use one of %s", len(e.Choices), e.Kind, e.Name, strings.Join(e.Choices, ", "))
}

// View is a Catalog as one request sees it. It lists the IDs at most once.
type View struct {
	Catalog *Catalog
	Visible func(namespace string) bool
	Scope   string // if set, the namespace of all plain names

	byName map[string][]Entry // those with a qualified ID
}

func (v *View) load(ctx context.Context) error {
	if v.byName != nil || v.Catalog.IDs == nil {
		return nil
	}
	ids, err := v.Catalog.IDs(ctx)
	if err != nil {
		return err
	}
	v.byName = map[string][]Entry{}
	for _, id := range ids {
		if name, namespace := qualified.Split(id); namespace != "" {
			v.byName[name] = append(v.byName[name], Entry{id, namespace})
		}
	}
	return nil
}

// Named returns the entries with a plain name, visible or not. The one with a plain ID is last.
func (v *View) Named(ctx context.Context, name string) ([]Entry, error) {
	if err := v.load(ctx); err != nil {
		return nil, err
	}
	entries := slices.Clone(v.byName[name])
	namespace, exists, err := v.Catalog.Owner(ctx, name)
	if exists {
		entries = append(entries, Entry{name, namespace})
	}
	return entries, err
}

// Resolve returns the ID for a plain or qualified name. A plain name is looked up in home first, if
// that is set.
//
// If nothing visible matches, Resolve returns the name itself, which is then either no ID or that of
// something invisible. The caller must still authorize the ID, and treat these two cases alike.
func (v *View) Resolve(ctx context.Context, ref, home string) (string, error) {
	name, namespace := qualified.Split(ref)
	namespace = cmp.Or(namespace, v.Scope)
	if err := v.load(ctx); err != nil || namespace == "" && len(v.byName[name]) == 0 {
		return ref, err
	}
	entries, err := v.Named(ctx, name)
	if err != nil {
		return "", err
	}
	if namespace == "" && v.Visible(home) && slices.ContainsFunc(entries, func(e Entry) bool { return e.Namespace == home }) {
		namespace = home
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool {
		return !v.Visible(e.Namespace) || namespace != "" && e.Namespace != namespace
	})
	switch {
	case len(entries) == 0:
		return qualified.Join(name, namespace), nil
	case len(entries) == 1:
		return entries[0].ID, nil
	}
	if keeps, err := v.keepsName(ctx, entries); keeps || err != nil {
		return ref, err
	}
	var choices []string
	for _, e := range entries {
		choices = append(choices, qualified.Join(name, e.Namespace))
	}
	slices.Sort(choices)
	return "", &AmbiguousError{v.Catalog.Kind, name, choices}
}

// keepsName reports whether the last of several namesakes has the plain ID, and is what the plain
// name means. That holds for a legacy entry, and for one that no qualified name selects, because its
// namespace is unknown or a copied savepoint has given that namespace both IDs.
func (v *View) keepsName(ctx context.Context, entries []Entry) (bool, error) {
	switch last := entries[len(entries)-1]; {
	case qualified.Is(last.ID):
		return false, nil
	case last.Namespace == "", slices.Contains(entries, Entry{qualified.Join(last.ID, last.Namespace), last.Namespace}):
		return true, nil
	default:
		return v.Catalog.Legacy(ctx, last.ID)
	}
}

// Display returns the shortest name that Resolve maps to id, so that a client can use any name from
// a response in its next request. namespace is that of id, or empty if the caller does not know it.
// If the Catalog cannot be read, Display returns id.
func (v *View) Display(ctx context.Context, id, namespace string) string {
	name, own := qualified.Split(id)
	namespace = cmp.Or(own, namespace)
	if id == "" || v.load(ctx) != nil || own == "" && len(v.byName[name]) == 0 && (v.Scope == "" || v.Scope == namespace) {
		return id
	}
	entries, err := v.Named(ctx, name)
	if err != nil {
		return id
	}
	self := slices.IndexFunc(entries, func(e Entry) bool { return e.ID == id })
	if namespace == "" && self >= 0 {
		namespace = entries[self].Namespace
	}
	if own == "" && v.Scope == "" && self > 0 && entries[self].Namespace == namespace {
		if keeps, err := v.keepsName(ctx, entries); keeps || err != nil {
			return id
		}
	}
	foreign := func(e Entry) bool { return e.Namespace != namespace && v.Visible(e.Namespace) }
	twin := func(e Entry) bool { return e.Namespace == namespace && e.ID != id }
	switch {
	case v.Scope != "" && v.Scope != namespace, v.Scope == "" && slices.ContainsFunc(entries, foreign):
		return qualified.Join(name, namespace)
	case self >= 0 && entries[self].Namespace == namespace && slices.ContainsFunc(entries, twin):
		return id
	}
	return name
}

// Claim returns the ID of a name in a namespace, and chooses one if there is none: the plain name,
// unless qualify is set or another namespace has that ID or may be about to. The caller creates the
// job or savepoint, and then calls release.
func (v *View) Claim(ctx context.Context, name, namespace string, qualify bool) (id string, release func(), err error) {
	c := v.Catalog
	// The claim precedes the lookup, so a concurrent creation is seen by at least one of them.
	own, contested, release := c.claim(name, namespace)
	v.byName = nil
	entries, err := v.Named(ctx, name)
	if err != nil {
		release()
		return "", nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	existing := slices.IndexFunc(entries, func(e Entry) bool { return e.Namespace == namespace || e.Namespace == "" && v.Visible("") })
	switch {
	case existing >= 0:
		own.id = entries[existing].ID
	case own.id != "":
	case qualify || contested || slices.ContainsFunc(entries, func(e Entry) bool { return e.ID == name }):
		own.id = qualified.Join(name, namespace)
	default:
		own.id = name
	}
	return own.id, release, nil
}

// claim joins the creations of a name in a namespace, and reports whether another namespace has one.
func (c *Catalog) claim(name, namespace string) (own *claim, contested bool, release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.claims == nil {
		c.claims = map[string]map[string]*claim{}
	}
	if c.claims[name] == nil {
		c.claims[name] = map[string]*claim{}
	}
	all := c.claims[name]
	own = cmp.Or(all[namespace], &claim{})
	all[namespace] = own
	own.holders++
	return own, len(all) > 1, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if own.holders--; own.holders == 0 {
			delete(all, namespace)
		}
		if len(all) == 0 {
			delete(c.claims, name)
		}
	}
}
