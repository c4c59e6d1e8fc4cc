package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/buffers"
)

// packetKind says what the payload of a packet is.
type packetKind uint8

const (
	packetControl packetKind = 1 + iota // a control message from one endpoint to another
	packetOpen                          // begins a channel
	packetData                          // one frame of a channel
	packetClose                         // ends a channel
	packetPing
	packetPong
	packetBye // the last of an orderly connection; says why
)

const (
	// maxControlBytes bounds a control message: a Deploy holds a manifest, which has up to 64 MiB.
	maxControlBytes = 72 << 20
	// maxDataBytes bounds a frame: 32 KiB of messages, and one more that may be as large as messages get.
	maxDataBytes = functions.MaxMessageBytes + 64<<10
	// maxOpenBytes bounds the packet that names a channel: numbers, and the uid of a job.
	maxOpenBytes = 256
	// maxByeBytes bounds the words of a farewell: a line.
	maxByeBytes = 512
	// pingBytes is the number that a ping and its answer carry.
	pingBytes = 8
	// packetHeader is the size of a packet's header in bytes.
	packetHeader = 28
	// readBytes is what is read, and made room for, at once: a length that was not paid for in bytes allocates no more.
	readBytes = 64 << 10
	// flushBytes is what is collected for one write: some frames, so that the cost of a system call counts little, and little
	// enough that a control message waits for some tens of microseconds.
	flushBytes = 128 << 10
)

// errPacket reports bytes that are not the next packet of a connection.
var errPacket = errors.New("corrupt packet")

// castagnoli is CRC32C, which processors compute.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// limit is the longest payload of a kind; -1 when there is no such kind.
func (k packetKind) limit() int {
	switch k {
	case packetControl:
		return maxControlBytes
	case packetOpen:
		return maxOpenBytes
	case packetData:
		return maxDataBytes
	case packetClose:
		return 0
	case packetPing, packetPong:
		return pingBytes
	case packetBye:
		return maxByeBytes
	}
	return -1
}

// packet is one unit of a connection. The payload is the receiver's.
type packet struct {
	kind    packetKind
	channel uint32
	payload []byte
}

// appendPacket appends a whole packet.
func appendPacket(b []byte, p *packet, sequence uint64) []byte {
	return append(appendPacketHeader(b, p, sequence), p.payload...)
}

func appendPacketHeader(b []byte, p *packet, sequence uint64) []byte {
	le, start := binary.LittleEndian, len(b)
	b = append(b, byte(p.kind), 0, 0, 0)
	b = le.AppendUint32(b, p.channel)
	b = le.AppendUint64(b, sequence)
	b = le.AppendUint32(b, uint32(len(p.payload)))
	b = le.AppendUint32(b, crc32.Checksum(p.payload, castagnoli))
	return le.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// packetReader reads the packets of one direction of a connection.
type packetReader struct {
	from     *bufio.Reader
	sequence uint64 // of the packet that must come next
	header   [packetHeader]byte
}

func newPacketReader(from io.Reader, sequence uint64) *packetReader {
	return &packetReader{from: bufio.NewReaderSize(from, readBytes), sequence: sequence}
}

// next reads one packet. io.EOF means that the connection ended between two.
func (r *packetReader) next() (packet, error) {
	if _, err := io.ReadFull(r.from, r.header[:]); err != nil {
		return packet{}, within("a packet's header", err)
	}
	le, h := binary.LittleEndian, r.header[:]
	if le.Uint32(h[24:]) != crc32.Checksum(h[:24], castagnoli) {
		return packet{}, fmt.Errorf("%w: header checksum mismatch", errPacket)
	}
	p := packet{kind: packetKind(h[0]), channel: le.Uint32(h[4:])}
	length, limit := int(le.Uint32(h[16:])), p.kind.limit()
	switch {
	case limit < 0 || h[1] != 0 || h[2] != 0 || h[3] != 0:
		return packet{}, fmt.Errorf("%w: unknown kind %d", errPacket, h[0])
	case length > limit:
		return packet{}, fmt.Errorf("%w: %d bytes; the limit for packet kind %d is %d", errPacket, length, p.kind, limit)
	case le.Uint64(h[8:]) != r.sequence:
		return packet{}, fmt.Errorf("%w: sequence number %d instead of %d: replayed, reordered or lost", errPacket, le.Uint64(h[8:]), r.sequence)
	}
	r.sequence++
	var err error
	if p.payload, err = readPayload(r.from, p.kind, length); err != nil {
		return p, within("a packet", err)
	}
	if le.Uint32(h[20:]) != crc32.Checksum(p.payload, castagnoli) {
		return packet{}, fmt.Errorf("%w: checksum mismatch in %d bytes", errPacket, length)
	}
	return p, nil
}

// readPayload makes room as bytes come: at most twice what has arrived, and readBytes.
func readPayload(from io.Reader, kind packetKind, length int) ([]byte, error) {
	var b []byte
	if first := min(length, readBytes); kind == packetData && first > buffers.MinBytes/2 { // many small frames would take many times their credit
		b = buffers.Take(first)[:first]
	} else {
		b = make([]byte, first)
	}
	for at := 0; ; {
		n, err := io.ReadFull(from, b[at:])
		if at += n; err != nil || at == length {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF // the header promised more
			}
			return b, err
		}
		larger := make([]byte, min(length, 2*len(b)))
		copy(larger, b)
		b = larger
	}
}

// within says where a connection ended.
func within(what string, err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("connection closed while reading %s: %w", what, err)
	}
	return err
}

// packetWriter writes the packets of one direction of a connection, many at once.
type packetWriter struct {
	conn     net.Conn
	sequence uint64
	buf      []byte
	taken    atomic.Bool // a write has ended since the last ping
}

// add appends a packet, and writes when there is enough.
func (w *packetWriter) add(p *packet) error {
	w.buf = appendPacketHeader(w.buf, p, w.sequence)
	w.sequence++
	rest := p.payload
	for len(w.buf)+len(rest) > flushBytes {
		n := flushBytes - min(len(w.buf), flushBytes)
		w.buf = append(w.buf, rest[:n]...)
		rest = rest[n:]
		if err := w.flush(); err != nil {
			return err
		}
	}
	w.buf = append(w.buf, rest...)
	return nil
}

// flush writes what was collected.
func (w *packetWriter) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	_, err := w.conn.Write(w.buf)
	w.buf = w.buf[:0]
	w.taken.Store(true)
	return err
}
