package network

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// tableReads is how often a socket is looked for: a table that changes while it is read may skip a line.
const tableReads = 3

// otherEnd is the socket of this machine that a connection leads to, named as the descriptors of its process name it (proc_net(5)).
func otherEnd(conn net.Conn) (socket string, found bool) {
	if inode, found := lookUp(conn.RemoteAddr().(*net.TCPAddr), conn.LocalAddr().(*net.TCPAddr)); found {
		return fmt.Sprintf("socket:[%d]", inode), true
	}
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

// lookUp asks the kernel for one socket, if it supports sock_diag(7). Reading a table instead takes
// milliseconds, so a burst of connections on a loaded machine would time out.
func lookUp(local, remote *net.TCPAddr) (inode uint32, found bool) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, false
	}
	defer unix.Close(fd)
	request := struct { // inet_diag_req_v2
		unix.NlMsghdr
		Family, Protocol, _, _ uint8
		States                 uint32
		Ports                  [2][2]byte
		Addresses              [2][16]byte
		_                      uint32
		Cookie                 int64
	}{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, Cookie: -1}
	request.NlMsghdr = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	for i, address := range []*net.TCPAddr{local, remote} {
		binary.BigEndian.PutUint16(request.Ports[i][:], uint16(address.Port))
		copy(request.Addresses[i][:], address.IP.To4())
	}
	message, _ := binary.Append(nil, binary.NativeEndian, request) // it has a fixed size
	if _, err := unix.Write(fd, message); err != nil {
		return 0, false
	}
	const typeOffset, inodeOffset = 4, unix.SizeofNlMsghdr + 68 // in inet_diag_msg
	response := make([]byte, inodeOffset+4)
	n, _ := unix.Read(fd, response)
	found = n == len(response) && binary.NativeEndian.Uint16(response[typeOffset:]) == unix.SOCK_DIAG_BY_FAMILY
	return binary.NativeEndian.Uint32(response[inodeOffset:]), found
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
