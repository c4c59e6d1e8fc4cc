package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// auditRequests is how many audit entries are read or written at a time.
const auditRequests = 32

// Saved is the content of a Store in a backup. It has the hashes of tokens, not their secrets.
type Saved struct {
	Changes []change     `json:"changes,omitempty"` // one for each token and policy
	Audit   []AuditEntry `json:"audit,omitempty"`
}

// Save returns the tokens, policies and audit log.
func (s *Store) Save(ctx context.Context) (*Saved, error) {
	saved, current := &Saved{}, s.current.Load()
	for _, namespace := range slices.Sorted(maps.Keys(current.policies)) {
		saved.Changes = append(saved.Changes, change{Namespace: namespace, Policy: current.policies[namespace], Revision: current.revisions[namespace]})
	}
	for hash, e := range current.tokens {
		saved.Changes = append(saved.Changes, change{Hash: hash[:], Token: e.Token})
	}
	names, err := s.Audit().files(ctx, "")
	if err != nil {
		return nil, err
	}
	saved.Audit = make([]AuditEntry, len(names))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(auditRequests)
	for i, name := range names {
		reads.Go(func() error {
			if err := readJSON(ctx, s.storage, name, &saved.Audit[i]); err != nil && !errors.Is(err, checkpoint.ErrNotExist) {
				return fmt.Errorf("read %s: %w", name, err)
			}
			return nil
		})
	}
	err = reads.Wait()
	saved.Audit = slices.DeleteFunc(saved.Audit, func(e AuditEntry) bool { return e.ID == "" }) // expired meanwhile
	return saved, err
}

// Inherit copies the default policy into those of some namespaces. If they are restored without it,
// they would otherwise be unrestricted. It does nothing if the store has a default of its own.
func (s *Store) Inherit(saved *Saved, namespaces []string) {
	find := func(namespace string) int {
		return slices.IndexFunc(saved.Changes, func(c change) bool { return c.Namespace == namespace })
	}
	if _, set := s.current.Load().policies[AllNamespaces]; set || find(AllNamespaces) < 0 {
		return
	}
	for _, namespace := range namespaces {
		if find(namespace) < 0 {
			saved.Changes = append(saved.Changes, change{Namespace: namespace})
		}
		own, merged := &saved.Changes[find(namespace)], Policy{}
		maps.Copy(merged, saved.Changes[find(AllNamespaces)].Policy)
		maps.Copy(merged, own.Policy)
		own.Policy = merged
	}
}

// Missing returns the part of saved that a restore adds: the policies of the namespaces that
// policies selects, and the tokens and audit entries of those that rest selects. What the store has
// is newer than any backup, so it leaves out existing names and the tokens that were revoked here.
func (s *Store) Missing(ctx context.Context, saved *Saved, policies, rest func(namespace string) bool) (*Saved, error) {
	current, missing, known := s.current.Load(), &Saved{}, map[string]bool{}
	for n := range current.next {
		var c change
		if err := readJSON(ctx, s.storage, changeFile(n), &c); err != nil {
			return nil, fmt.Errorf("read %s: %w", changeFile(n), err)
		}
		known[string(c.Hash)] = true
	}
	for _, c := range saved.Changes {
		selected := c.Namespace != "" && policies(c.Namespace) || c.Namespace == "" && rest(c.Token.Namespace) && !known[string(c.Hash)]
		if selected && !current.has(&c) {
			missing.Changes = append(missing.Changes, c)
		}
	}
	names, err := s.Audit().files(ctx, "")
	for _, name := range names {
		known[strings.TrimPrefix(name[:len(name)-len(".0")], auditDirectory+"/")] = true
	}
	for _, e := range saved.Audit {
		if rest(e.Namespace) && !known[e.ID] {
			missing.Audit = append(missing.Audit, e)
		}
	}
	return missing, err
}

// has reports whether the name of a change's token or policy is taken.
func (s *snapshot) has(c *change) bool {
	if c.Namespace != "" {
		// A Kubernetes resource without a policy stores an empty one, which only carries its revision.
		policy, set := s.policies[c.Namespace]
		return set && (len(policy) > 0 || s.revisions[c.Namespace] == "" || len(c.Policy) == 0)
	}
	for _, e := range s.tokens {
		if e.id() == c.Token.id() {
			return true
		}
	}
	return false
}

// Has reports whether a namespace has a token or a policy.
func (s *Saved) Has(namespace string) bool {
	return slices.ContainsFunc(s.Changes, func(c change) bool { return c.Namespace == namespace || c.Token.Namespace == namespace })
}

// Count returns the number of tokens and policies.
func (s *Saved) Count() (tokens, policies int) {
	for _, c := range s.Changes {
		if c.Namespace != "" {
			policies++
		}
	}
	return len(s.Changes) - policies, policies
}

// Restore adds the result of Missing.
func (s *Store) Restore(ctx context.Context, missing *Saved) error {
	for _, c := range missing.Changes {
		err := s.update(ctx, func(current *snapshot) (change, error) {
			if current.has(&c) {
				return c, ErrTokenExists
			}
			return c, nil
		})
		if err != nil && !errors.Is(err, ErrTokenExists) {
			return err
		}
	}
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(auditRequests)
	for i := range missing.Audit {
		writes.Go(func() error { return s.Audit().Finish(ctx, &missing.Audit[i]) })
	}
	return writes.Wait()
}

// Needs returns the secrets and the files on the server that a job refers to.
func Needs(job *functions.Job) (needs []string) {
	c := &jobChecker{job: job, allow: func(kind Kind, name string) error {
		switch kind {
		case Secret:
			needs = append(needs, "secret "+name)
		case File:
			needs = append(needs, "file "+name)
		}
		return nil
	}}
	c.walk()
	slices.Sort(needs)
	return slices.Compact(needs)
}
