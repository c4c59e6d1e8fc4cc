package values

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// newFlatGuest has a slice or a map of struct{F float64; S string}.
func newFlatGuest(t *testing.T, isMap bool) *stateGuest {
	root, extension := []uint64{abi.ValueSlice, 24, 1, 2, 0, 0}, []uint64{0, 1}
	if isMap {
		root, extension = []uint64{abi.ValueGoMap, 8, 1, 6, 2, 0}, []uint64{abi.TypePointerShaped, 1, 3, 40, 16, 8, 9, 10}
	}
	return newGuestOf(t, 4, slices.Concat(root, []uint64{
		abi.ValueStruct, 24, 0, 0, 0, 2, 2, 0, 0, 0, 0, 1, 'F', 3, 8, 0, 0, 0, 1, 'S',
		abi.ValueFloat, 8, 0, 0, 0, 0, abi.ValueString, 16, 0, 0, 0, 0,
		abi.LayoutState, stateRuntime,
	}, extension, []uint64{0, 2, 0, 0, 0, 0, 0, 3, 0, 4}))
}

func flatText(n int, isMap bool) string {
	list, object := []any{}, map[string]any{}
	for i := range n {
		list = append(list, map[string]any{"F": float64(i) + 0.5, "S": "some text"})
		object[fmt.Sprint(10+i)] = list[i]
	}
	text, _ := json.Marshal(map[bool]any{false: list, true: object}[isMap])
	return string(text)
}

func TestFlatTextIsCopiedUntilItIsEvicted(t *testing.T) {
	for _, isMap := range []bool{false, true} {
		g, text := newFlatGuest(t, isMap), flatText(12, isMap)
		for _, evict := range []bool{false, true, false} {
			g.get(t, text, 0)
			im, want := &g.layout.recent.shared.images[0], strings.Replace(text, "some", "same", 1)
			copy(im.text, want[1:]) // shows where the output comes from
			if evict {
				g.cache.remove(g.layout.recent.shared)
				want = text
			}
			n, err := g.Encode(0, 0, stateValue, 2*region, region)
			if err != nil || string(g.Memory[2*region:][:n]) != want {
				t.Fatalf("got %s, %v; want %s", g.Memory[2*region:][:n], err, want)
			}
		}
	}
}

func TestSlowFlatTextGetsItsOwnMemo(t *testing.T) {
	g, text := newFlatGuest(t, false), strings.ReplaceAll(flatText(40, false), "some", "söme")
	for _, shared := range []bool{true, false} {
		g.get(t, text, 0)
		if g.layout.recent.memo.shared != shared {
			t.Errorf("shared is not %v", shared)
		}
	}
}

func TestFlatStringsStayInTheirPool(t *testing.T) {
	g, text := newFlatGuest(t, false), flatText(5, false)
	for room := range uint64(80) {
		g.prepare(text)
		g.storeWords(abi.LayoutHeader+abi.PoolBytes*abi.PoolSize, 3*region, 3*region+room)
		n, err := g.Decode(0, region, uint64(len(text)), stateValue)
		if err != nil || (n == abi.ValueShort) != (room < 45) || slices.Max(g.Memory[3*region+room:4*region]) != 0 {
			t.Fatalf("with %d bytes: %d, %v, %q", room, n, err, g.Memory[3*region:][:100])
		}
	}
}

func TestFlatParsingStopsAtTheEndOfMemory(t *testing.T) {
	g, input, long := newFlatGuest(t, false), guarded(t), strings.Repeat("1", 2*maxStepBytes)
	for _, whole := range []string{flatText(6, false), `[{"F":1.` + long, `[{"F":1,"S":"` + long} {
		for n := range len(whole) {
			g.get(t, flatText(6, false), 0)
			d := decoder{Converter: &g.Converter, src: input(whole[:n])}
			if end := d.flat(&g.layout.recent.shared.images[0], stateValue, 0); end != declined {
				t.Fatalf("%s is parsed up to %d", d.src, end)
			}
		}
	}
}
