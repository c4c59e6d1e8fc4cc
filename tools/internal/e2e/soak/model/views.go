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
	id, entries := viewID{viewer, account}, m.accounts[account]
	switch {
	case got.Count < m.views[id]:
		return fmt.Errorf("%s of %s went backwards from payment %d to %d", viewer, account, m.views[id], got.Count)
	case got == Account{}:
		return nil
	case got.Count == 0 || got.Count > int64(len(entries)) || got.Balance != entries[got.Count-1].balance:
		return fmt.Errorf("wrong result: %s shows %+v, which was never the state of %s", viewer, got, account)
	}
	m.views[id] = got.Count
	m.totals[viewer]++
	return entries[got.Count-1].checkNonce(viewer, got.Nonce)
}
