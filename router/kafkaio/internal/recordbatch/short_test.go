package recordbatch

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// nearShort returns a random record whose numbers are near a varint length boundary.
func nearShort(random *rand.Rand) *router.EgressRecord {
	near := func() int { return max([]int{0, 20, 20, 50, 64, 64, 8100, 8192}[random.IntN(8)]+random.IntN(9)-4, -1) }
	some := func(fill byte) []byte {
		if n := near(); n >= 0 {
			return bytes.Repeat([]byte{fill}, n)
		}
		return nil
	}
	r := &router.EgressRecord{Key: some(0x81), Value: some(0xfe), Time: 1e6 + int64(near()*(1-2*random.IntN(2)))}
	if random.IntN(10) == 0 {
		r.Ext = functions.AppendHeader(nil, []byte("name"), some(3))
	}
	return r
}

func TestShortNumbersAreWrittenAsAllOthers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var got, want Builder
	for round := range 300 {
		got.Reset()
		want.Reset()
		limit := random.IntN(200_000)
		for n, fits := int32(0), true; fits; n++ {
			r := nearShort(random)
			switch {
			case n == 0:
				r.Time = 1e6
			case round%10 == 0 && n < 8185: // until the offset delta needs 3 bytes
				r, limit = &router.EgressRecord{Key: []byte("k"), Value: []byte{}, Time: 1e6}, 400_000
			}
			if fits = want.addAny(r, n, limit); got.Add(r, n, limit) != fits {
				t.Fatalf("record %d fits into %d bytes behind %d: %v", n, limit, len(got.plain), !fits)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("round %d: the batches of %d records differ", round, want.Count)
		}
	}
}

// readAlike compares the fast and general paths, up to the first corrupt record.
func readAlike(t *testing.T, records []byte, count uint8, fixed bool) {
	got := Iterator{All: records, Left: int32(count), base: 1000, most: int64(count) + 60, time: 77, fixed: fixed}
	for want := got; want.Left > 0; {
		var is, should router.Record
		headers, err := got.Next(&is)
		wanted, damaged := want.nextAny(&should)
		if (err == nil) != (damaged == nil) {
			t.Fatalf("%d of %x are left with %v, want %v", want.Left, records, err, damaged)
		}
		if err != nil {
			return
		}
		if !reflect.DeepEqual(is, should) || !bytes.Equal(headers, wanted) || !reflect.DeepEqual(got, want) {
			t.Fatalf("%d of %x are left behind %+v %q, want %+v %q", want.Left, records, is, headers, should, wanted)
		}
	}
}

func someRecords(random *rand.Rand, count uint8, most int) []byte {
	var b Builder
	for b.Reset(); b.Count < int32(count); {
		if r := nearShort(random); r.Size() < most {
			b.addAny(r, 0, TargetSize)
		}
	}
	return b.plain[HeaderSize:]
}

func TestShortNumbersAreReadAsAllOthersAlsoWhenTheyAreDamaged(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 100 {
		readAlike(t, someRecords(random, 70, TargetSize/70), 70, round%2 == 0)
		good := someRecords(random, 3, 120)
		for at := range good {
			readAlike(t, good[:at], 3, false)
			records := bytes.Clone(good)
			for _, records[at] = range []byte{0, 1, 2, 0x7e, 0x80, 0xff, good[at] - 2, good[at] + 1, good[at] + 2} {
				readAlike(t, records, 3, false)
			}
		}
		readAlike(t, good, 2, false)
	}
}

func FuzzShortNumbers(f *testing.F) {
	f.Add(someRecords(rand.New(rand.NewPCG(1, 2)), 4, 200), uint8(4), false)
	f.Fuzz(readAlike)
}
