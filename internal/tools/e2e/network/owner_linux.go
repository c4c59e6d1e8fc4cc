package network

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// tableReads is how often a socket is looked for: a table that changes while it is read may skip a line.
const tableReads = 3

// otherEnd is the socket of this machine that a connection leads to, named as the descriptors of its process name it (proc_net(5)).
func otherEnd(conn net.Conn) (socket string, found bool) {
	local, remote := tableAddress(conn.RemoteAddr()), tableAddress(conn.LocalAddr())
	for range tableReads {
		for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} { // Java speaks IPv4 through sockets of the second
			if inode, found := inodeIn(table, local, remote); found {
				return "socket:[" + inode + "]", true
			}
		}
	}
	return "", false
}

// tableAddress is an address of IPv4 as the first table has it, and as it ends in the second.
func tableAddress(address net.Addr) string {
	tcp := address.(*net.TCPAddr)
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(tcp.IP.To4()), tcp.Port)
}

// inodeIn is the number of the socket with two addresses; "0" when it has been closed.
func inodeIn(table, local, remote string) (inode string, found bool) {
	const localField, remoteField, inodeField = 1, 2, 9
	file, err := os.Open(table)
	if err != nil {
		return "", false // a system without IPv6 has no second table
	}
	defer file.Close() // it was only read
	for lines := bufio.NewScanner(file); lines.Scan(); {
		f := strings.Fields(lines.Text())
		if len(f) > inodeField && strings.HasSuffix(f[localField], local) && strings.HasSuffix(f[remoteField], remote) {
			return f[inodeField], true
		}
	}
	return "", false
}

// holds says whether a process has a socket open.
func holds(pid int, socket string) bool {
	folder := fmt.Sprintf("/proc/%d/fd", pid)
	descriptors, _ := os.ReadDir(folder) // a process that has ended has none
	for _, d := range descriptors {
		if target, err := os.Readlink(filepath.Join(folder, d.Name())); err == nil && target == socket {
			return true
		}
	}
	return false
}
