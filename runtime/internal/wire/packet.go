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

type packetKind uint8

const (
	packetControl packetKind = 1 + iota // a control message from one endpoint to another
	packetOpen                          // opens a channel
	packetData                          // one frame of a channel
	packetClose                         // closes a channel
	packetPing
	packetPong
	packetBye // last packet of a graceful shutdown, with the reason
)

const (
	// maxControlBytes bounds a control message: a Deploy holds a manifest, which has up to 64 MiB.
	maxControlBytes = 72 << 20
	// maxDataBytes bounds a frame: 32 KiB of messages, plus one of the maximum size.
	maxDataBytes = functions.MaxMessageBytes + 64<<10
	// maxOpenBytes bounds packetOpen, which holds the attempt, two tasks and a job uid.
	maxOpenBytes = 256
	// maxByeBytes bounds the one-line reason in packetBye.
	maxByeBytes = 512
	// pingBytes is the size of the payload of a ping or pong.
	pingBytes    = 8
	packetHeader = 28
	// readBytes is the read buffer size, and the most that a length field alone can allocate.
	readBytes = 64 << 10
	// flushBytes is the write batch size. It amortizes a system call over several frames, yet
	// delays a control message by only tens of microseconds.
	flushBytes = 128 << 10
)

// errPacket reports bytes that are not the next packet of a connection.
var errPacket = errors.New("corrupt packet")

// castagnoli is CRC32C, which has hardware support.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// limit returns the maximum payload size of a kind, or -1 if the kind is unknown.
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

// packet is the unit of transfer on a connection. The receiver owns the payload.
type packet struct {
	kind    packetKind
	channel uint32
	payload []byte
}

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
	sequence uint64 // expected in the next packet
	header   [packetHeader]byte
}

func newPacketReader(from io.Reader, sequence uint64) *packetReader {
	return &packetReader{from: bufio.NewReaderSize(from, readBytes), sequence: sequence}
}

// next reads one packet. io.EOF means that the connection ended at a packet boundary.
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

// readPayload starts with up to readBytes, and grows to at most twice the bytes received.
func readPayload(from io.Reader, kind packetKind, length int) ([]byte, error) {
	var b []byte
	// Small frames avoid the pool, whose buffers would take many times their credit in memory.
	if first := min(length, readBytes); kind == packetData && first > buffers.MinBytes/2 {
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

// within adds what was being read to an unexpected EOF.
func within(what string, err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("connection closed while reading %s: %w", what, err)
	}
	return err
}

// packetWriter batches and writes the packets of one direction of a connection.
type packetWriter struct {
	conn     net.Conn
	sequence uint64
	buf      []byte
	taken    atomic.Bool // a write has completed since the last ping
}

// add buffers a packet, and flushes whenever the buffer exceeds flushBytes.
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

func (w *packetWriter) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	_, err := w.conn.Write(w.buf)
	w.buf = w.buf[:0]
	w.taken.Store(true)
	return err
}
