// Package workload generates the input of the JSON benchmarks and checks their output.
//
// The input is a seeded block of records, which the caller may repeat. Expected values come from
// the generator, not from parsing its text, so they share no code with a system under test.
package workload

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
)

// Decoding every output would take about as long as the benchmark. Outputs are running totals, so
// a lost or duplicated record makes every later output of its key wrong, and a sample finds it.
const (
	compareFirst = 100_000
	compareEvery = 16
)

// startMillis is the Unix time of the first event.
const startMillis = 1_790_000_000_000

// Workload generates records and remembers what each contributes to its key's state.
type Workload interface {
	// Next returns the next record. The slices are valid until the next call.
	Next() (key, value []byte)
	// Checker returns a function that checks the output for the records generated so far, repeated
	// any number of times. Pass it every output, in order for each key.
	Checker() func(key, value []byte) error
}

// model is a Workload with events E, and state S that is also the output.
type model[E any, S comparable] struct {
	generate func(dst []byte, r *rand.Rand, index int, key []byte) ([]byte, E)
	apply    func(*S, E)

	random     *rand.Rand
	events     [][]E // by key
	generated  int
	key, value []byte
}

func newModel[E any, S comparable](keys int, generate func([]byte, *rand.Rand, int, []byte) ([]byte, E), apply func(*S, E)) Workload {
	return &model[E, S]{generate: generate, apply: apply, random: rand.New(rand.NewPCG(1, 2)), events: make([][]E, keys)}
}

func (m *model[E, S]) Next() (key, value []byte) {
	k := m.random.IntN(len(m.events))
	m.key = fmt.Appendf(m.key[:0], "c%07d", k)
	var event E
	m.value, event = m.generate(m.value[:0], m.random, m.generated, m.key)
	m.events[k] = append(m.events[k], event)
	m.generated++
	return m.key, m.value
}

func (m *model[E, S]) Checker() func(key, value []byte) error {
	keys := make([]struct {
		outputs int
		want    S
	}, len(m.events))
	total := 0
	return func(key, value []byte) error {
		digits, ok := bytes.CutPrefix(key, []byte("c"))
		n, err := strconv.Atoi(string(digits))
		if !ok || err != nil || n < 0 || n >= len(keys) || len(m.events[n]) == 0 {
			return fmt.Errorf("output key %q is not in the input", key)
		}
		k, events := &keys[n], m.events[n]
		m.apply(&k.want, events[k.outputs%len(events)])
		k.outputs++
		if total++; total > compareFirst && total%compareEvery != 0 {
			return nil
		}
		var got S
		if json.Unmarshal(value, &got) != nil || got != k.want {
			return fmt.Errorf("output %d of key %s is %#q, want %+v", k.outputs, key, value, k.want)
		}
		return nil
	}
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// closeArray replaces the comma after the last element.
func closeArray(text []byte) []byte { return append(text[:len(text)-1], ']') }
