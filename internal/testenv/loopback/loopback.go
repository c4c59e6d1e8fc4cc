// Package loopback finds addresses for the servers that tests and benchmarks start, or has them listen within the process.
//
// It hides how: ports are tried at random below those that systems give to clients, because a server that is killed would not get its port
// back for a minute, if a client had it meanwhile. Its invariant: the addresses of one call differ. Another process may take one before
// its server does, which then says so.
package loopback

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
)

const (
	lowestPort  = 26000 // tests with ports of their own have them below
	pairPort    = 31744 // from here on they are Pair's
	highestPort = 32768 // from here on ports are clients', by default on Linux
	// tries bounds the search: with half of the ports taken it would miss once in a million.
	tries = 20
)

// Free gives n addresses of loopback, host:port, that nobody listens on.
func Free(n int) ([]string, error) {
	addresses := make([]string, 0, n)
	for left := tries * n; len(addresses) < n; left-- {
		if left == 0 {
			return nil, errors.New("find a free port: all that were tried are taken")
		}
		l, err := listen(lowestPort + rand.IntN(pairPort-lowestPort))
		if err != nil {
			continue
		}
		defer l.Close() // when all are found, so that they differ
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}

// Pair gives a port that nobody listens on, followed by another such, for a broker. Free gives neither, also while the broker is not there.
func Pair() (int, error) {
	for range tries {
		port := pairPort + rand.IntN(highestPort-pairPort-1)
		first, err := listen(port)
		if err != nil {
			continue
		}
		second, err := listen(port + 1)
		first.Close() // it was never used
		if err == nil {
			second.Close() // likewise
			return port, nil
		}
	}
	return 0, errors.New("find a free port: none with a free neighbour")
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}
