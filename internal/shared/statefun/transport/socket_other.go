//go:build !linux

package transport

import "net"

// withRawCalls returns conn, because only Linux has a stable interface for raw system calls.
func withRawCalls(conn net.Conn) net.Conn { return conn }
