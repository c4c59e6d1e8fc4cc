package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/functions"
)

// SetPolicy replaces the policy of a namespace. The policy of AllNamespaces is the default for the
// kinds that a namespace's own policy omits.
func (s *Store) SetPolicy(ctx context.Context, namespace string, policy Policy) error {
	return s.SetPolicyRevision(ctx, namespace, policy, "")
}

// SetPolicyRevision is SetPolicy that also records a revision, unless that is empty.
func (s *Store) SetPolicyRevision(ctx context.Context, namespace string, policy Policy, revision string) error {
	if err := checkNamespace(namespace); err != nil {
		return err
	}
	if err := policy.Validate(); err != nil {
		return err
	}
	return s.update(ctx, func(*snapshot) (change, error) {
		return change{Namespace: namespace, Policy: policy, Revision: revision}, nil
	})
}

// Revision returns the last revision that was recorded for a namespace.
func (s *Store) Revision(namespace string) string { return s.current.Load().revisions[namespace] }

// Policy returns a copy of what SetPolicy stored.
func (s *Store) Policy(namespace string) Policy {
	policy := Policy{}
	maps.Copy(policy, s.current.Load().policies[namespace])
	return policy
}

// Environment holds the server settings that determine what the names in a job refer to.
type Environment struct {
	SecretsDir, InputDir string
	KafkaPrefix          string
	// OwnTopics hold checkpoints and elections. No policy allows them.
	OwnTopics []string
	// Operators is the OIDC provider of the control API, if any.
	Operators functions.EndUserAuth
}

// Admission decides whether a version of a job may run.
type Admission struct {
	Store *Store
	Environment
}

// Effective returns the policy that applies to a namespace. Unless an admin decides otherwise, the
// network and topics are unrestricted, and secrets and files are limited to the namespace's folders.
func (a *Admission) Effective(namespace string) Policy {
	policy := Policy{Broker: {"*:*"}, Host: {"*:*"}, ReadTopic: {"*"}, WriteTopic: {"*"}, Group: {"*"}, Secret: {}, File: {}}
	if validName(namespace) || namespace == AllNamespaces {
		folder := strings.ReplaceAll(namespace, AllNamespaces, "NAMESPACE")
		policy[Secret] = []string{"file:" + folder + "/*"}
		for _, dir := range []string{a.SecretsDir, a.InputDir} {
			if dir != "" {
				policy[File] = append(policy[File], filepath.Join(dir, folder))
			}
		}
	}
	maps.Copy(policy, a.Store.Policy(AllNamespaces))
	maps.Copy(policy, a.Store.Policy(namespace))
	return policy
}

// Admit checks a version that is about to replace current, which is nil for a new job.
func (a *Admission) Admit(next, current *functions.Job) error {
	if current != nil && current.Namespace != next.Namespace {
		return NameTaken(next.Name)
	}
	return a.Effective(next.Namespace).CheckJob(next, a.Environment)
}

// Allow checks resources that a namespace uses although its running jobs do not declare them, such
// as the target of a redirect.
func (a *Admission) Allow(namespace string, t functions.DependencyType, names ...string) error {
	var used functions.Dependencies
	used.Add(t, names...)
	c := jobChecker{allow: a.Effective(namespace).Check, Environment: a.Environment}
	c.dependencies(used)
	return errors.Join(c.errs...)
}

// NameTaken refuses a deployment that would move a job, and its state, to another namespace.
func NameTaken(job string) error {
	return fmt.Errorf("%w: the job name %.256q is in use in another namespace; choose another name", ErrForbidden, job)
}
