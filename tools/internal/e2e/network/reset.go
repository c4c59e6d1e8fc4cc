package network

import "encoding/binary"

const (
	ipHeaderBytes, tcpHeaderBytes = 20, 20 // without options
	protocolTCP                   = 6

	flagSYN, flagRST, flagACK = 0x02, 0x04, 0x10
)

// resetFor returns the packet with which a closed port responds to an IPv4 packet (RFC 9293,
// section 3.10.7.1), or nil if there is none.
func resetFor(packet []byte) []byte {
	start := int(packet[0]&0x0f) * 4
	if packet[9] != protocolTCP || len(packet) < start+tcpHeaderBytes {
		return nil
	}
	segment := packet[start:]
	flags := segment[13]
	if flags&flagRST != 0 || flags&(flagSYN|flagACK) == 0 {
		return nil
	}
	reset := make([]byte, ipHeaderBytes+tcpHeaderBytes)
	ip, tcp := reset[:ipHeaderBytes], reset[ipHeaderBytes:]
	ip[0], ip[3], ip[8], ip[9] = 4<<4|ipHeaderBytes/4, byte(len(reset)), 64, protocolTCP
	copy(ip[12:16], packet[16:20]) // the addresses and ports are swapped
	copy(ip[16:20], packet[12:16])
	copy(tcp[0:2], segment[2:4])
	copy(tcp[2:4], segment[0:2])
	tcp[12], tcp[13] = tcpHeaderBytes/4<<4, flagRST
	if flags&flagACK != 0 {
		copy(tcp[4:8], segment[8:12]) // the sequence number that the sender expects
	} else {
		tcp[13] |= flagACK
		binary.BigEndian.PutUint32(tcp[8:], binary.BigEndian.Uint32(segment[4:])+1)
	}
	binary.BigEndian.PutUint16(ip[10:], checksum(0, ip))
	// TCP's checksum also covers the protocol, its length, and the addresses that precede it.
	binary.BigEndian.PutUint16(tcp[16:], checksum(protocolTCP+tcpHeaderBytes, reset[12:]))
	return reset
}

// checksum returns the Internet checksum of an even number of bytes, starting from sum.
func checksum(sum uint32, data []byte) uint16 {
	for ; len(data) > 0; data = data[2:] {
		sum += uint32(binary.BigEndian.Uint16(data))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum + sum>>16)
}
