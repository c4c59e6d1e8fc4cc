package taskmanager

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

// lyingModule counts, and changes a word of its result whenever a batch has the key "liar".
type lyingModule struct {
	countingModule
	at int
	by int32
}

func (m lyingModule) NewInvoker(func(int, []byte)) (Invoker, error) {
	return &lying{counting{out: make([]byte, 64<<10)}, m}, nil
}

type lying struct {
	counting
	lie lyingModule
}

func (l *lying) Call(in []byte, now int64, seed uint64) ([]byte, error) {
	out, err := l.counting.Call(in, now, seed)
	if bytes.Contains(in, []byte("liar")) {
		word := out[l.lie.at:]
		binary.LittleEndian.PutUint32(word, binary.LittleEndian.Uint32(word)+uint32(l.lie.by))
	}
	return out, err
}

func TestAResultThatLiesCostsItsOwnMessageAlone(t *testing.T) {
	const group, op = 16, 48 // where the first of each is
	for name, module := range map[string]lyingModule{
		"one group more":                    {at: 4, by: 1},
		"longer than it is":                 {at: 8, by: 8},
		"a group that overlaps the next":    {at: group, by: 8},
		"a group that the next overlaps":    {at: group, by: -8},
		"a group that ends outside":         {at: group, by: 1 << 30},
		"more messages done than there are": {at: group + 4, by: 1},
		"ops that overlap the state":        {at: group + 16, by: 8},
		"a value that ends outside":         {at: op + 16, by: 1 << 30},
	} {
		t.Run(name, func(t *testing.T) {
			task := benchTaskOf(t, functions.ExactlyOnce, &endless{}, module, &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{
				{Type: benchCounter, States: []functions.StateSpec{{Name: "count"}}},
			}})
			fetch := &router.Fetch{Partition: router.Partition{Ingress: "in", Topic: "in"}}
			for _, key := range []string{"ann", "bob", "liar", "ann", "cid"} {
				fetch.Records = append(fetch.Records, router.Record{Key: []byte(key), Value: []byte("1")})
			}
			if err := task.ingress.Route(&task.ingress.Sources[0], fetch, true); err != nil {
				t.Fatal(err)
			}
			if err := task.executor.Flush(); err != nil {
				t.Fatal(err)
			}
			var got []string
			for r := range router.EgressRecords(bytes.Join(task.output.Seal().Outboxes[0], nil)) {
				got = append(got, fmt.Sprintf("%s %d", r.Key, r.Value[0]))
				if letter := len(r.Ext) > 0; letter {
					got[len(got)-1] = fmt.Sprintf("%s is dead: %v", r.Key, bytes.Contains(r.Ext, []byte("damaged result")))
				}
			}
			if want := "[ann 1 ann 2 bob 1 liar is dead: true cid 1]"; fmt.Sprint(got) != want || task.state.Stats().Keys != 3 {
				t.Errorf("%v and %d keys, want %s and 3", got, task.state.Stats().Keys, want)
			}
		})
	}
}
