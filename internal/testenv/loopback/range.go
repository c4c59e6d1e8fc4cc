package loopback

import (
	"fmt"
	"math/rand/v2"
)

// Range returns the first of n consecutive free ports, from the same pool as Pair.
func Range(n int) (int, error) {
	for range tries {
		if first := pairPort + rand.IntN(highestPort-pairPort-n); allFree(first, n) {
			return first, nil
		}
	}
	return 0, fmt.Errorf("cannot find %d consecutive free ports", n)
}

func allFree(first, n int) bool {
	for port := first; port < first+n; port++ {
		l, err := listen(port)
		if err != nil {
			return false
		}
		l.Close() // it was never used
	}
	return true
}
