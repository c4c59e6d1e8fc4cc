// Package access identifies the callers of a server and decides what they may do. It provides
// roles, API tokens, OIDC verification, namespace policies and the audit log.
package access

import (
	"errors"
	"fmt"
	"slices"
)

var (
	// ErrUnauthenticated reports a missing, malformed, expired or revoked token (HTTP 401).
	ErrUnauthenticated = errors.New("not authenticated")
	// ErrForbidden reports that a role or a policy does not permit an action (HTTP 403).
	ErrForbidden = errors.New("forbidden")
)

// Role is a set of permissions in a namespace.
type Role string

// Invoker and Viewer are independent: an invocation changes state, and a viewer reads every key.
// Deployer includes both, and Admin includes Deployer.
const (
	Invoker  Role = "invoker"
	Viewer   Role = "viewer"
	Deployer Role = "deployer"
	Admin    Role = "admin"
)

// AllNamespaces is the namespace of cluster-wide grants and actions.
const AllNamespaces = "*"

func (r Role) valid() bool { return r == Invoker || r == Viewer || r == Deployer || r == Admin }

func (r Role) includes(other Role) bool {
	return other.valid() && (r == other || r == Admin || r == Deployer && other != Admin)
}

// Grant gives a role in a namespace.
type Grant struct {
	Role      Role   `json:"role"`
	Namespace string `json:"namespace"`
}

func (g Grant) validate() error {
	if !g.Role.valid() {
		return fmt.Errorf("unknown role %.64q; use invoker, viewer, deployer or admin", g.Role)
	}
	if g.Namespace != AllNamespaces && !validName(g.Namespace) {
		return fmt.Errorf("invalid namespace %.64q; name one namespace, or use * for all", g.Namespace)
	}
	return nil
}

// Principal is an authenticated caller. The zero value may do nothing.
type Principal struct {
	// Name is "admin", "token:NAMESPACE/NAME" or "oidc:SUBJECT".
	Name   string  `json:"name"`
	Grants []Grant `json:"grants"`
}

// Can reports whether the principal has the role in the namespace.
func (p Principal) Can(role Role, namespace string) bool {
	return slices.ContainsFunc(p.Grants, func(g Grant) bool {
		return (g.Namespace == AllNamespaces || g.Namespace == namespace) && g.Role.includes(role)
	})
}

// Require returns ErrForbidden unless the principal has the role in the namespace.
func (p Principal) Require(role Role, namespace string) error {
	if p.Can(role, namespace) {
		return nil
	}
	return fmt.Errorf("%w: %q needs the %s role in namespace %.64q", ErrForbidden, p.Name, role, namespace)
}
