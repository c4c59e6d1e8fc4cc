package wire_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// pair is two connected, watching endpoints of a transport, "a" and "b".
type pair struct {
	a, b  *mail
	crash func()       // ends b's process abruptly
	again func() *mail // restarts it; a is notified
}

// This is the contract that roles may rely on with either transport.
func TestTransportsConform(t *testing.T) {
	for name, meet := range map[string]func(*testing.T) *pair{"memory": meetInMemory, "tcp": meetOverTCP} {
		t.Run(name, func(t *testing.T) {
			for name, check := range map[string]func(*testing.T, *pair){
				"order is kept and nothing is doubled": inOrder,
				"files travel with messages":           withFiles,
				"nobody is sent to":                    toNobody,
				"a loss is reported behind all there was, and a new life begins after it": lossAndNewLife,
			} {
				t.Run(name, func(t *testing.T) { check(t, meet(t)) })
			}
		})
	}
}

func meetInMemory(t *testing.T) *pair {
	n := wire.NewNetwork()
	join := func(name string) *mail {
		e := n.Join(name)
		e.Watch()
		return &mail{t: t, from: e}
	}
	p := &pair{a: join("a"), b: join("b")}
	p.a.here("b")
	p.crash = func() { n.Leave(p.b.from) }
	p.again = func() *mail { return join("b") }
	return p
}

func meetOverTCP(t *testing.T) *pair {
	s := &streets{}
	a := start(t, s, "a", nil)
	b := start(t, s, "b", seeds(a.address))
	p := &pair{a: &mail{t: t, from: a.endpoint}, b: &mail{t: t, from: b.endpoint}}
	p.a.here("b")
	p.b.here("a")
	p.crash = func() {
		s.cut(true)
		b.stop()
	}
	p.again = func() *mail {
		s.open()
		return &mail{t: t, from: start(t, s, "b", seeds(a.address)).endpoint}
	}
	return p
}

func inOrder(t *testing.T, p *pair) {
	const many = 2000
	for n := range many {
		p.a.from.Send("b", numbered(n))
		p.b.from.Send("a", numbered(n))
	}
	p.a.from.Send("b", numbered(-1))
	p.b.from.Send("a", numbered(-1))
	for n := range many {
		if got := p.a.number("b"); got != n {
			t.Fatalf("a got %d instead of %d", got, n)
		}
		if got := p.b.number("a"); got != n {
			t.Fatalf("b got %d instead of %d", got, n)
		}
	}
	if p.a.number("b") != -1 || p.b.number("a") != -1 {
		t.Fatal("something was doubled")
	}
}

func withFiles(t *testing.T, p *pair) {
	file := make([]byte, 3<<20) // larger than the read and write buffers
	for i := range file {
		file[i] = byte(i * 7)
	}
	p.a.from.Send("b", &wire.Fold{Name: "base", Inline: map[string][]byte{"f": file}})
	fold, ok := p.b.next().Message.(*wire.Fold)
	if !ok || string(fold.Inline["f"]) != string(file) {
		t.Fatalf("%T arrived, or another file", fold)
	}
}

func toNobody(t *testing.T, p *pair) {
	p.a.from.Send("nobody", numbered(1))
	p.a.from.Send("b", numbered(2))
	if got := p.b.number("a"); got != 2 {
		t.Fatalf("b got %d", got)
	}
}

func lossAndNewLife(t *testing.T, p *pair) {
	for n := range 100 {
		p.b.from.Send("a", numbered(n))
	}
	p.crash()
	at := 0
	for {
		r := p.a.next()
		if is[*wire.Gone](r.Message) && r.From == "b" {
			break
		}
		if n, ok := r.Message.(*wire.Trigger); !ok || int(n.Trigger) != at {
			t.Fatalf("%#v arrived instead of %d", r.Message, at)
		}
		at++
	}
	p.a.from.Send("b", numbered(1000)) // must be dropped, not queued for the restart
	b := p.again()
	p.a.here("b")
	p.a.from.Send("b", numbered(1001))
	r := b.next()
	if is[*wire.Here](r.Message) { // only the dialer is told of existing endpoints
		r = b.next()
	}
	if n, ok := r.Message.(*wire.Trigger); !ok || n.Trigger != 1001 {
		t.Fatalf("%#v arrived", r.Message)
	}
	b.from.Send("a", numbered(1002))
	if got := p.a.number("b"); got != 1002 {
		t.Fatalf("a got %d", got)
	}
}
