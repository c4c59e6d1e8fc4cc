package model

import "fmt"

// The parts of a profile, which an erasure removes together.
const (
	ProfileState    = "state"
	ProfileResponse = "stored response"
	ProfileRun      = "workflow run"
)

type phase int

const (
	kept phase = iota
	erasing
	erased
)

type profile struct {
	name  string
	phase phase
}

// AddProfile records a key that has stored a name in all its parts.
func (m *Model) AddProfile(key, name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.profiles[key] = &profile{name: name}
}

// Erasing announces the erasure of a key. From now on, its data may be gone.
func (m *Model) Erasing(key string) { m.setPhase(key, erasing) }

// Erased confirms an erasure. No later read may find any of the key's data.
func (m *Model) Erased(key string) { m.setPhase(key, erased) }

func (m *Model) setPhase(key string, p phase) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.profiles[key].phase = p
}

// ReadProfile calls read, which returns a part of a profile or "" if that is gone, and checks the
// result. After any part was gone, all must be.
func (m *Model) ReadProfile(key, part string, read func() (string, error)) error {
	m.mu.Lock()
	p := m.profiles[key]
	before, want := p.phase, p.name
	m.mu.Unlock()
	if part == ProfileState {
		want = fmt.Sprintf("%s, %[1]s, %[1]s", want) // a value, a map and a list
	}
	got, err := read()
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case err != nil:
		return err
	case got == "" && p.phase != kept:
		p.phase = erased
		m.totals["read of an erased key"]++
	case before == erased:
		return fmt.Errorf("incomplete erasure: the %s of %s is %q", part, key, got)
	case got != want:
		return fmt.Errorf("damaged key: the %s of %s is %q, want %q", part, key, got, want)
	default:
		m.totals["read of a key that is not erased"]++
	}
	return nil
}
