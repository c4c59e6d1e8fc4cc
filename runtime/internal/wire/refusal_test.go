package wire_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestWhoDoesNotBelongIsRefusedAndBothLogWhy(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*wire.HostConfig)
		says   string
	}{
		"another cluster":           {func(c *wire.HostConfig) { c.Cluster = "c2" }, "belongs to cluster c"},
		"another token":             {func(c *wire.HostConfig) { c.Token = "fedcba9876543210-secret" }, "wrong join token"},
		"the name of who is dialed": {func(c *wire.HostConfig) { c.Name = "a" }, "both processes are named a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &streets{pipes: true}
				a := start(t, s, "a", nil)
				b := start(t, s, "b", func(hc *wire.HostConfig) {
					hc.Seeds = []string{"a:1"}
					c.change(hc)
				})
				b.log.await(t, c.says)
				a.log.await(t, c.says)
				if all := a.log.String() + b.log.String(); strings.Contains(all, "secret") {
					t.Error("a token is in the log")
				}
				b.stop()
				a.stop()
			})
		})
	}
}

func TestATokenIsNeverPrinted(t *testing.T) {
	c := wire.HostConfig{Token: token}
	if s := fmt.Sprintf("%v %+v %#v %s %q %x", c, c, c, c.Token, c.Token, c.Token); strings.Contains(s, "secret") || strings.Contains(s, fmt.Sprintf("%x", "secret")) {
		t.Error(s)
	}
	var j journal
	slog.New(slog.NewJSONHandler(&j, nil)).Info("x", "role", c.Role, "token", c.Token)
	if strings.Contains(j.String(), "secret") {
		t.Error(j.String())
	}
}

func TestAProcessWithoutSecretsIsNotMade(t *testing.T) {
	for _, c := range []wire.HostConfig{
		{Cluster: "c", Role: "r", Name: "n"},
		{Cluster: "c", Role: "r", Name: "n", Token: "short-secret"},
		{Cluster: "c", Role: "r", Name: "", Token: token},
		{Cluster: "c", Role: "r", Name: "two words", Token: token},
	} {
		c.Log = slog.New(slog.DiscardHandler)
		if _, err := wire.NewHost(c); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v: error %v", c, err)
		}
	}
}

// envelope encodes a handshake step: magic, versions, step, length, payload, checksum.
func envelope(major uint16, step byte, payload string) []byte {
	le := binary.LittleEndian
	b := append([]byte("weirwire"), 0, 0, 0, 0, step, 0, 0, 0)
	le.PutUint16(b[8:], major)
	b = append(le.AppendUint32(b, uint32(len(payload))), payload...)
	return le.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// answer dials a process, sends bytes, and returns the response.
func answer(t *testing.T, s *streets, address string, said []byte) string {
	t.Helper()
	conn, err := s.dial(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		_, _ = conn.Write(said) // may be refused before it is read
	}()
	all, _ := io.ReadAll(conn) // how it ends does not matter
	_ = conn.Close()           // nor does this
	return string(all)
}

func TestStrangersAreRefused(t *testing.T) {
	hello := func(change string) string {
		fields := strings.NewReplacer(strings.Split(change, "=>")[0], strings.Split(change+"=>", "=>")[1])
		return fields.Replace(`{"cluster":"c1","role":"r","name":"x","incarnation":1,"endpoints":["x"],"nonce":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}`)
	}
	damaged := envelope(1, 1, hello("~=>"))
	damaged[30] ^= 1
	for name, c := range map[string]struct {
		said    []byte
		answers string // sent to the dialer
		logs    string
	}{
		"a newer major version":    {envelope(2, 1, "whatever it says"), "speaks protocol 2.0, the other 1.0", "speaks protocol 2.0, the other 1.0: run one release"},
		"no Weir process":          {[]byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), "", "the peer is not a Weir process"},
		"TLS where there is none":  {append([]byte{0x16, 3, 1}, make([]byte, 40)...), "", "the peer uses TLS and this process does not"},
		"a damaged hello":          {damaged, "invalid handshake: checksum", "invalid handshake: checksum"},
		"an oversize hello":        {envelope(1, 1, strings.Repeat(" ", 5000)), "5000 bytes, up to 4096", "5000 bytes, up to 4096"},
		"a hello that is none":     {envelope(1, 1, "[]"), "invalid handshake: hello", "invalid handshake: hello"},
		"a nonce that is short":    {envelope(1, 1, hello(`"AAAA=>"`)), "invalid handshake", "invalid handshake"},
		"a name that is no name":   {envelope(1, 1, hello(`"name":"x"=>"name":"a\nb"`)), "invalid handshake: name", "invalid handshake: name"},
		"too many endpoints":       {envelope(1, 1, hello(`["x"]=>["1","2","3","4","5","6","7","8","9"]`)), "9 endpoints", "9 endpoints"},
		"a proof without a hello":  {envelope(1, 2, ""), "part 2 instead of 1", "part 2 instead of 1"},
		"a proof that is a guess":  {append(envelope(1, 1, hello("~=>")), envelope(1, 2, strings.Repeat("x", 32))...), "wrong join token", "wrong join token"},
		"who leaves":               {append(envelope(1, 1, hello("~=>")), envelope(1, 3, "\x03it is\x07 wrong")...), "", "refused by the peer: it is? wrong"},
		"who says welcome himself": {append(envelope(1, 1, hello("~=>")), envelope(1, 3, "\x00")...), "part 3 instead of 2", "part 3 instead of 2"},
		"half a hello":             {envelope(1, 1, hello("~=>"))[:40], "", "i/o timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &streets{pipes: true}
				a := start(t, s, "a", nil)
				if got := answer(t, s, "a:1", c.said); !strings.Contains(got, c.answers) {
					t.Errorf("who dialed is told %q", got)
				}
				a.log.await(t, c.logs)
				if strings.Contains(a.log.String(), "process connected") {
					t.Error("a stranger is connected")
				}
				a.stop()
			})
		})
	}
}

func TestWhoOnlyLooksWhetherSomebodyListensIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true}
		a := start(t, s, "a", nil)
		conn, err := s.dial(t.Context(), "a:1")
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // until it is read from
		_ = conn.Close()
		synctest.Wait()
		if log := a.log.String(); log != "" {
			t.Error(log)
		}
		a.stop()
	})
}

func TestAProcessOfAnotherMajorVersionThatIsDialedIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true}
		l := s.listen(t, "old:1")
		told := make(chan string, 1)
		go func() {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(io.Discard, conn) }()         // ignore the hello
			_, _ = conn.Write(envelope(7, 3, "\x01run one release")) // the verdict's format never changes
			told <- "refused"
			_ = conn.Close()
		}()
		b := start(t, s, "b", seeds("old:1"))
		<-told
		b.log.await(t, "protocol 7.0")
		_ = l.Close()
		b.stop()
	})
}

func TestADuplicateIsRefusedAndARestartedProcessIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conns []*sleeper
		s := &streets{pipes: true, wrap: func(conn net.Conn) net.Conn {
			c := &sleeper{Conn: conn, deaf: make(chan struct{}), mute: make(chan struct{}), closed: make(chan struct{})}
			conns = append(conns, c)
			return c
		}}
		a := start(t, s, "a", nil)
		to := &mail{t: t, from: a.endpoint}
		first := start(t, s, "b", seeds("a:1"))
		to.here("b")

		second := start(t, s, "b", seeds("a:1"))
		second.log.await(t, "a process named b is already running")
		a.log.await(t, "a process named b is already running")
		second.stop()

		frozen := conns[0] // freeze the first with its connection open; replace it before it times out
		close(frozen.deaf)
		close(frozen.mute)
		third := start(t, s, "b", seeds("a:1"))
		if cause := to.gone("b"); !strings.Contains(cause, "replaced") {
			t.Error(cause)
		}
		to.here("b")
		synctest.Wait() // the third has received its welcome
		third.endpoint.Send("a", numbered(3))
		if got := to.number("b"); got != 3 {
			t.Errorf("%d arrived", got)
		}
		third.stop()
		to.gone("b")
		_ = frozen.Close() // the first resumes, and is refused although its name is free
		first.log.await(t, "process b was replaced by another with the same name")
		first.stop()
		a.stop()
	})
}

func TestAnEndpointIsInOneProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true}
		a := start(t, s, "a", nil)
		listener := s.listen(t, "b:1")
		b, err := wire.NewHost(wire.HostConfig{Cluster: "c1", Role: "test", Name: "b", Seeds: []string{"a:1"}, Listener: listener, Token: token,
			Dial: s.dial, Log: slog.New(slog.NewTextHandler(a.log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		b.Join("a")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- b.Run(ctx) }()
		a.log.await(t, "endpoint a already belongs to process a")
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		a.stop()
	})
}
