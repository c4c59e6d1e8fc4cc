package model

import "fmt"

// Account is the state of an account after Count payments.
type Account struct {
	Count, Balance int64
	Nonce          string
}

type viewID struct{ viewer, account string }

// Watch requires a viewer, such as a subscription, to keep up with an account.
func (m *Model) Watch(viewer, account string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.views[viewID{viewer, account}] += 0 // keeps what the viewer has already seen
}

// View checks a state that a viewer has seen. A viewer may skip states, but never go backwards.
func (m *Model) View(viewer, account string, got Account) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := viewID{viewer, account}
	switch {
	case got.Count < m.views[id]:
		return fmt.Errorf("%s of %s went backwards from payment %d to %d", viewer, account, m.views[id], got.Count)
	case got == Account{}:
		return nil
	}
	if err := m.checkState(viewer, account, got); err != nil {
		return err
	}
	m.views[id] = got.Count
	return nil
}

// History checks the states that an account's history shows, oldest first. They must be consecutive.
func (m *Model) History(account string, states []Account) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, got := range states {
		if want := states[0].Count + int64(i); got.Count != want {
			return fmt.Errorf("wrong history: %s has payment %d instead of %d", account, got.Count, want)
		}
		if err := m.checkState("history entry", account, got); err != nil {
			return err
		}
	}
	return nil
}

// checkState checks that an account has had a state.
func (m *Model) checkState(viewer, account string, got Account) error {
	entries := m.accounts[account]
	if got.Count == 0 || got.Count > int64(len(entries)) || got.Balance != entries[got.Count-1].balance {
		return fmt.Errorf("wrong result: %s shows %+v, which was never the state of %s", viewer, got, account)
	}
	m.totals[viewer]++
	return entries[got.Count-1].checkNonce(viewer, got.Nonce)
}
