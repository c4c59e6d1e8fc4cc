// Package qualified handles names of the form NAME@NAMESPACE.
//
// Job and savepoint names belong to a namespace, but the roles know each job and savepoint by one
// cluster-wide ID: its plain name or its qualified name. The control API chooses the ID at creation,
// and it never changes. Below that API, a job's Name is its ID, so everything that is keyed or
// labeled by it is separate for two jobs of the same name.
//
// Neither a name nor a namespace can contain "@", so a qualified name has only one reading.
package qualified

import "strings"

// Join returns the qualified form of name, or name if namespace is empty. The suffix of a shadow's
// fork stays last, as in "orders@red~shadow".
func Join(name, namespace string) string {
	if namespace == "" {
		return name
	}
	name, fork := cutFork(name)
	return name + "@" + namespace + fork
}

// Split reverses Join. It returns anything that Join cannot produce as a plain name.
func Split(id string) (name, namespace string) {
	live, fork := cutFork(id)
	name, namespace, _ = strings.Cut(live, "@")
	if name == "" || namespace == "" || strings.Contains(namespace, "@") {
		return id, ""
	}
	return name + fork, namespace
}

// Name returns id without its namespace.
func Name(id string) string {
	name, _ := Split(id)
	return name
}

// Is reports whether id has a namespace.
func Is(id string) bool { return Name(id) != id }

func cutFork(name string) (live, suffix string) {
	if i := strings.IndexByte(name, '~'); i >= 0 {
		return name[:i], name[i:]
	}
	return name, ""
}
