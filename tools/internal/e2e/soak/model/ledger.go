package model

import (
	"fmt"
	"slices"
	"strings"
)

// ledger checks the order of ledger records, and which deployment wrote them.
type ledger struct {
	deployments []string // in order; a rollback repeats an earlier one
	confirmed   int      // index of the last one that Weir has confirmed
	positions   map[string]position
}

// position describes an account's last ledger record.
type position struct {
	seq        int64
	deployment int
}

// Deploying announces a deployment or rollback. From now on, it may process payments.
func (m *Model) Deploying(deployment string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ledger.deployments = append(m.ledger.deployments, deployment)
}

// Deployed confirms the last announced deployment. No earlier one may process new payments.
func (m *Model) Deployed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ledger.confirmed = len(m.ledger.deployments) - 1
}

func (l *ledger) check(r Result, e *entry) error {
	last := l.positions[e.Account]
	if e.Seq != last.seq+1 {
		return fmt.Errorf("lost or reordered result: ledger record %s follows number %d", r.ID, last.seq)
	}
	earliest := max(last.deployment, e.deployment)
	skipped := slices.Index(l.deployments[earliest:], r.Deployment)
	if skipped < 0 {
		return fmt.Errorf("wrong deployment: %s processed %s, want one of %v", r.Deployment, r.ID, l.deployments[earliest:])
	}
	l.positions[e.Account] = position{e.Seq, earliest + skipped}
	fee := int64(30)
	if strings.HasPrefix(r.Deployment, "tiered/") {
		fee = (e.Cents + 2*min(e.Cents, 5000)) / 100
	}
	if r.Fee != fee {
		return fmt.Errorf("wrong fee: %s charged %d for %s, want %d", r.Deployment, r.Fee, r.ID, fee)
	}
	return nil
}
