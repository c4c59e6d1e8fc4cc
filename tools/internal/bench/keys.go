package main

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
)

// Every source of keys gives the same ones in every run.

// uniform draws from n keys.
func uniform(n int64) func() []byte {
	random := rand.NewPCG(1, 2)
	return func() []byte {
		k, _ := bits.Mul64(random.Uint64(), uint64(n))
		return name(k)
	}
}

// sequence gives every key once, in order, with so many digits.
func sequence(digits int) func() []byte {
	next := -1
	return func() []byte {
		next++
		return fmt.Appendf(nil, "k%0*d", digits, next)
	}
}

// held names each of n keys once, and then draws from them.
func held(n int64) func() []byte {
	first, then, named := sequence(keyDigits), uniform(n), int64(0)
	return func() []byte {
		if named++; named <= n {
			return first()
		}
		return then()
	}
}

// name is "k%08d", without package fmt: that would take a tenth of a core at the rates of some loads.
func name(k uint64) []byte {
	key := []byte("k00000000")
	for at := keyDigits; at > 0; at, k = at-1, k/10 {
		key[at] += byte(k % 10)
	}
	return key
}
