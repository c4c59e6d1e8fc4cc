package values

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

var gapSamples = []string{
	`{"v":1,"id":"a\u0026\n","card":"12345678\"9","cents":12,"lat":47.25,"request":"<b>","p":{"t":true,"f":false,"z":null,"s":"more than sixteen bytes","m":1234567890123.4,"o":{},"l":["a",1],"n":12345678.5}}`,
	`{ "a name of more than 16 bytes": -1e3, "MERCHANT" : "ä", "a": {"b": {"c": {"d": {"e": {"f": null}}}}} , "id": "" }`,
}

// setCredit gives all gaps of the guest's type a credit, or with a positive one, those it has learned.
func (g *eventGuest) setCredit(credit int) {
	gaps := g.layout.types[0].gaps
	for i := range gaps {
		if credit < 0 || gaps[i].steps != nil {
			gaps[i].credit = credit
		}
	}
}

// gapChecker returns a function that compares a guest that has learned from a text with one that
// predicts nothing, and with encoding/json.
func gapChecker(t *testing.T, learned string) func(text []byte) {
	with, without := newEventGuest(), newEventGuest()
	with.decode(t, []byte(learned))
	without.decode(t, []byte(`{"x":1}`))
	return func(text []byte) {
		with.setCredit(maxGapCredit)
		without.setCredit(-gapPause)
		ok, want := with.decode(t, text), without.decode(t, text)
		if ok != want || with.Fuel != without.Fuel {
			t.Fatalf("%s: accepted %t with %d fuel left, want %t with %d", text, ok, with.Fuel, want, without.Fuel)
		}
		if !ok {
			return
		}
		var v struct {
			ID       string `json:"id"`
			Merchant string `json:"merchant"`
			Request  string `json:"request"`
			Cents    int64  `json:"cents"`
		}
		err := json.Unmarshal(text, &v)
		// Go releases differ in whether they escape invalid UTF-8, but decoding has replaced that.
		if want, _ := json.Marshal(v); err != nil || !bytes.Equal(with.encode(t), want) {
			t.Fatalf("%s: got %s, want %s, %v", text, with.encode(t), want, err)
		}
	}
}

func TestGapsChangeNeitherResultsNorFuel(t *testing.T) {
	for _, sample := range gapSamples {
		check := gapChecker(t, sample)
		for i := range len(sample) {
			before, after := []byte(sample[:i]), []byte(sample[i:])
			check([]byte(sample))
			check(before)
			check(slices.Concat(before, after[1:]))
			for _, c := range []byte("\"\\,:{}[] 019.-eFgu\x00\x1f\x7f\xff") {
				check(slices.Concat(before, []byte{c}, after))
				check(slices.Concat(before, []byte{c}, after[1:]))
			}
		}
		for depth := maxDepth - 8; depth <= maxDepth; depth++ {
			deep := strings.Repeat("[", depth) + strings.Repeat("]", depth)
			check([]byte(strings.NewReplacer("true", deep, "null", deep).Replace(sample)))
		}
	}
}

func FuzzGaps(f *testing.F) {
	for _, sample := range gapSamples {
		f.Add(sample, sample)
	}
	f.Fuzz(func(t *testing.T, learned, text string) {
		check := gapChecker(t, learned)
		for _, s := range []string{learned, text} {
			check([]byte(s[:min(len(s), eventRegion/8)]))
		}
	})
}

func TestGapsFollowAChangeOfTheInput(t *testing.T) {
	g := newEventGuest()
	for _, format := range []string{`{"a":%d,"id":"x"}`, `{"b":{"c":"%d"},"cents":1}`} {
		for i := range gapPause + 2*maxGapCredit {
			g.decode(t, fmt.Appendf(nil, format, i))
		}
		if credit := g.layout.types[0].gaps[0].credit; credit != maxGapCredit || g.gapSteps != 2 {
			t.Errorf("%s: credit %d, %d steps", format, credit, g.gapSteps)
		}
	}
}

func TestGapsAreBounded(t *testing.T) {
	for used, members := range map[int]int{0: maxGapSteps, maxInstanceSteps - 5: 5} {
		g := newEventGuest()
		g.gapSteps = used
		if !g.decode(t, []byte("{"+strings.Repeat(`"a":1,`, members)+`"id":"x"}`)) || g.gapSteps != used {
			t.Errorf("%d members were declined, or added %d steps", members, g.gapSteps-used)
		}
	}
}
