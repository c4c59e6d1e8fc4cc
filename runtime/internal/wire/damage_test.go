package wire_test

import (
	"encoding/binary"
	"hash/crc32"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// See the package comment for the packet layout.
const packetHeader = 28

// tamperer changes the first two control packets that are written once it is armed.
type tamperer struct {
	net.Conn
	change func(first, second []byte) [][]byte

	mu    sync.Mutex // guards the fields below
	armed bool
	held  [][]byte
}

func (c *tamperer) arm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.armed = true
}

func (c *tamperer) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.armed {
		return c.Conn.Write(b)
	}
	var out []byte
	for rest := b; len(rest) > 0; {
		n := packetHeader + int(binary.LittleEndian.Uint32(rest[16:]))
		if c.armed && rest[0] == 1 {
			c.held = append(c.held, append([]byte(nil), rest[:n]...))
		} else {
			out = append(out, rest[:n]...)
		}
		if len(c.held) == 2 {
			for _, p := range c.change(c.held[0], c.held[1]) {
				out = append(out, p...)
			}
			c.armed, c.held = false, nil
		}
		rest = rest[n:]
	}
	if _, err := c.Conn.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// sealed recomputes the checksum of a modified header.
func sealed(p []byte) []byte {
	table := crc32.MakeTable(crc32.Castagnoli)
	binary.LittleEndian.PutUint32(p[20:], crc32.Checksum(p[packetHeader:], table))
	binary.LittleEndian.PutUint32(p[24:], crc32.Checksum(p[:24], table))
	return p
}

func changed(p []byte, at int, to byte) []byte {
	p = append([]byte(nil), p...)
	p[at] = to
	return p
}

func TestDamageEndsTheConnectionAndNothingWrongArrives(t *testing.T) {
	for name, c := range map[string]struct {
		change func(first, second []byte) [][]byte
		cause  string
		sound  []int // what still arrives
	}{
		"a flipped bit in a header":  {func(p, q []byte) [][]byte { return [][]byte{changed(p, 5, p[5]^4), q} }, "corrupt packet: header checksum mismatch", nil},
		"a flipped bit in a length":  {func(p, q []byte) [][]byte { return [][]byte{changed(p, 18, p[18]^1), q} }, "corrupt packet: header checksum mismatch", nil},
		"a flipped bit in a payload": {func(p, q []byte) [][]byte { return [][]byte{p, changed(q, len(q)-1, 'x')} }, "corrupt packet: checksum mismatch", []int{1}},
		"an unknown kind":            {func(p, q []byte) [][]byte { return [][]byte{sealed(changed(p, 0, 99)), q} }, "corrupt packet: unknown kind 99", nil},
		"a length beyond the limit":  {func(p, q []byte) [][]byte { return [][]byte{sealed(changed(p, 19, 0xff)), q} }, "the limit for packet kind 1", nil},
		"a packet replayed":          {func(p, q []byte) [][]byte { return [][]byte{p, p, q} }, "replayed, reordered or lost", []int{1}},
		"packets reordered":          {func(p, q []byte) [][]byte { return [][]byte{q, p} }, "replayed, reordered or lost", nil},
		"a packet lost":              {func(_, q []byte) [][]byte { return [][]byte{q} }, "replayed, reordered or lost", nil},
		"a name that lies":           {func(p, q []byte) [][]byte { return [][]byte{sealed(changed(p, packetHeader+1, 'x')), q} }, "which is not an endpoint of that process", nil},
		"names beyond the payload":   {func(p, q []byte) [][]byte { return [][]byte{sealed(changed(p, packetHeader, 0xff)), q} }, "corrupt packet: invalid endpoint names", nil},
		"a message that is unknown":  {func(p, q []byte) [][]byte { return [][]byte{p, sealed(changed(q, packetHeader+4, 'X'))} }, `unknown message "Xrigger"`, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got, cause := tampered(t, c.change)
				if !strings.Contains(cause, c.cause) {
					t.Errorf("the connection ended with %q, which does not name %q", cause, c.cause)
				}
				if len(got) != len(c.sound) || len(got) > 0 && got[0] != c.sound[0] {
					t.Errorf("%v arrived, %v was sound", got, c.sound)
				}
			})
		})
	}
}

// tampered sends 1 and 2 over a tampered connection, and returns what arrived and why it ended. It
// also checks that the next connection works.
func tampered(t *testing.T, change func(first, second []byte) [][]byte) (got []int, cause string) {
	var c *tamperer
	s := &streets{pipes: true, wrap: func(conn net.Conn) net.Conn {
		c = &tamperer{Conn: conn, change: change}
		return c
	}}
	a := start(t, s, "a", nil)
	b := start(t, s, "b", seeds(a.address))
	to, from := &mail{t: t, from: a.endpoint}, &mail{t: t, from: b.endpoint}
	to.here("b")
	from.here("a")
	synctest.Wait() // the handshake is over
	c.arm()
	b.endpoint.Send("a", numbered(1))
	b.endpoint.Send("a", numbered(2))
	for {
		r := to.next()
		if n, ok := r.Message.(*wire.Trigger); ok {
			got = append(got, int(n.Trigger))
			continue
		}
		gone, ok := r.Message.(*wire.Gone)
		if !ok {
			t.Fatalf("%#v arrived", r.Message)
		}
		cause = gone.Cause
		break
	}
	a.log.await(t, "process lost")
	to.here("b")
	from.gone("a")
	from.here("a")
	b.endpoint.Send("a", numbered(3))
	if n := to.number("b"); n != 3 {
		t.Errorf("%d arrived on the next connection", n)
	}
	b.stop()
	a.stop()
	return got, cause
}

func TestAConnectionThatEndsWithinAPacketSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *tamperer
		s := &streets{pipes: true, wrap: func(conn net.Conn) net.Conn {
			c = &tamperer{Conn: conn}
			return c
		}}
		a := start(t, s, "a", nil)
		b := start(t, s, "b", seeds(a.address))
		to := &mail{t: t, from: a.endpoint}
		to.here("b")
		synctest.Wait()
		c.change = func(p, _ []byte) [][]byte {
			_, _ = c.Conn.Write(p[:len(p)-1]) // the test checks the effect
			_ = c.Conn.Close()                // as above
			return nil
		}
		c.arm()
		b.endpoint.Send("a", numbered(1))
		b.endpoint.Send("a", numbered(2))
		if cause := to.gone("b"); !strings.Contains(cause, "connection closed while reading a packet") {
			t.Error(cause)
		}
		b.stop()
		a.stop()
	})
}
