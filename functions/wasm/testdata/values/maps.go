package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strconv"
	"strings"

	weir "github.com/weir-run/weir/sdk/go"
)

type tables struct {
	Names  map[string]any
	Bytes  map[uint8]struct{}
	Shorts map[int16]*string
	Ints   map[int32][17]int64
	Longs  map[int64][]string
}

func (t *tables) add(i int) {
	name := strings.Repeat("k", i%20) + strconv.Itoa(i)
	t.Names[name], t.Bytes[uint8(i)], t.Shorts[int16(-i)] = map[string]any{"n": []any{name}}, struct{}{}, &name
	t.Ints[int32(i%50<<20)], t.Longs[int64(i)<<30] = [17]int64{int64(i)}, []string{name}
}

var stored = weir.JSON[tables]("tables")

// useMaps checks that the runtime can read, grow, shrink and clone maps of n entries that the host
// has built, from text and from a memo.
func useMaps(c *weir.Call, n int64) error {
	want := tables{map[string]any{}, map[uint8]struct{}{}, map[int16]*string{}, map[int32][17]int64{}, map[int64][]string{}}
	for i := range int(n) {
		want.add(i)
	}
	got := want
	for round, added := range []int{1, 1, 1, int(n)} {
		text, err := stored.Append(nil, got)
		if err == nil {
			got, err = stored.Parse(text)
		}
		if err != nil {
			return err
		}
		for _, t := range []*tables{&got, &want} {
			for i := range added {
				t.add(int(n) + round + i)
			}
			delete(t.Longs, int64(round)<<30)
		}
		if got.Shorts = maps.Clone(got.Shorts); !reflect.DeepEqual(want, got) {
			return fmt.Errorf("the maps differ in round %d", round)
		}
	}
	text, err := json.Marshal(want)
	c.Egress("want").PutBytes("", text)
	c.Egress("got").PutJSON("", got)
	return err
}
