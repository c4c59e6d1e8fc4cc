package values

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCopiesStopAtTheRightBytes(t *testing.T) {
	const n = 2*shortBytes + 3
	for stops, copyUntil := range map[string]func(to, from *byte, n int) int{`"\`: copyPlain, `"\<>&`: copyVerbatim} {
		for c := range 256 {
			for at := range n {
				from, to, want := bytes.Repeat([]byte("a"), n+shortBytes), make([]byte, n+shortBytes), n
				from[at] = byte(c)
				if c < ' ' || c >= 0x80 || strings.ContainsRune(stops, rune(c)) {
					want = at
				}
				if got := min(copyUntil(&to[0], &from[0], n), n); got != want || !bytes.Equal(to[:want], from[:want]) {
					t.Fatalf("copied %q of %q, want %d bytes", to[:got], from, want)
				}
			}
		}
	}
}

// guarded returns a function that places a text directly before an inaccessible page.
func guarded(t *testing.T) func(s string) []byte {
	size := os.Getpagesize()
	b, err := unix.Mmap(-1, 0, 2*size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err == nil {
		t.Cleanup(func() { _ = unix.Munmap(b) })
		err = unix.Mprotect(b[size:], unix.PROT_NONE)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func(s string) []byte { return append(b[size-len(s):size-len(s):size], s...) }
}

func TestScanningStopsAtTheEndOfMemory(t *testing.T) {
	input, output := guarded(t), guarded(t)
	long := strings.Repeat("1", 3*shortBytes)
	steps := []gapStep{{shortText: shorten(":"), length: 1, value: true}, {shortText: shorten("}"), length: 1}}
	for _, whole := range []string{`:"` + long, ":1." + long, `:"` + long + `\n` + long, ":false"} {
		for n := range len(whole) + 1 {
			for spare := range shortBytes + 2 {
				s := text(input(whole[:n] + long[:spare])[:n])
				if end := s.match(steps, 0, 0); end != declined {
					t.Fatalf("%s matches up to %d", s, end)
				}
				for room := range len(whole) {
					out := output(whole[:room])
					c := &Converter{Memory: out, Fuel: 1e6, layout: &layout{pools: []pool{{end: uint64(room)}}}}
					if room >= stringSize {
						(&decoder{Converter: c, src: s}).string(0, 1)
					}
					e := encoder{Converter: c, out: out}
					if e.string(s); e.n > room {
						t.Fatalf("%s exceeds %d bytes", s, room)
					}
				}
			}
		}
	}
}
