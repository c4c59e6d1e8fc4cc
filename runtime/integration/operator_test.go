package integration_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// crate is how many parcels go out together.
const crate = 5

// loading has functions that put parcels into an operator list, and send a crate once that is full. "fail" fails behind all that, and "rest" sends what is there.
var loading = runtimetest.Module{
	{Type: "t/load", States: []string{"parcels:operator[string]"}, Run: load},
	{Type: "t/late", States: []string{"parcels:operator[string]"}, Run: load},
}

func load(c *runtimetest.Call) error {
	parcel, fails := strings.CutSuffix(string(c.Value), " fail")
	if parcel != "rest" {
		if n := c.SetEntry(0, "", []byte(parcel)); n != 0 {
			return fmt.Errorf("append: %d", n)
		}
	}
	if length := int(binary.LittleEndian.Uint64(c.Entry(0, ""))); length >= crate || parcel == "rest" && length > 0 {
		var all []string
		for i := range length {
			at := functions.MapNumber(int64(i))
			all = append(all, string(c.Entry(0, string(at[:]))))
		}
		for range length {
			c.SetEntry(0, "", nil)
		}
		c.Put("out", c.Key, []byte(strings.Join(all, " ")))
	}
	if fails {
		return errors.New("as told")
	}
	return nil
}

// Many keys put parcels into the lists of their key groups, some of them in calls that fail, through crashes and other parallelisms. Each parcel goes out once,
// and with others of its key group only.
func TestWhatKeysGatherInAnOperatorListGoesOutOnce(t *testing.T) {
	synctest.Test(t, gathered)
}

func gathered(t *testing.T) {
	c := start(t, loading)
	c.Deploy(c.Job("job", "v1", 3, "t/load", "t/late"))
	random := rand.New(rand.NewPCG(5, 6))
	var sent []string
	for round := range 6 {
		for n := range 500 {
			key := fmt.Sprint("k", random.IntN(200))
			parcel := fmt.Sprint(key, ".", round, ".", n)
			if random.IntN(10) == 0 {
				parcel += " fail"
			} else {
				sent = append(sent, parcel, parcel) // by both functions
			}
			c.Broker.Produce("in", key, []byte(parcel))
		}
		if round%2 == 0 {
			time.Sleep(time.Duration(random.IntN(3000)) * time.Microsecond)
			c.Crash()
			c.Start()
			running(t, c, "job")
		} else if _, err := c.Jobs.Scale(t.Context(), "job", []int{5, 1, 16}[round/2], jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(quiet)
	for _, key := range keysOfAllGroups() {
		c.Call("t/load", key, "rest")
	}
	time.Sleep(quiet)
	var came []string
	for _, record := range c.Broker.Records("out") {
		parcels := strings.Fields(string(record.Value))
		groups := map[functions.KeyGroup]bool{}
		for _, parcel := range parcels {
			key, _, _ := strings.Cut(parcel, ".")
			groups[functions.GroupOf(functions.Hash([]byte(key)), 16)] = true
		}
		if len(parcels) > crate || len(groups) != 1 {
			t.Errorf("%v went out together, of %d key groups", parcels, len(groups))
		}
		came = append(came, parcels...)
	}
	slices.Sort(came)
	slices.Sort(sent)
	if !slices.Equal(came, sent) {
		t.Errorf("%d parcels came, want %d", len(came), len(sent))
	}
	c.Stop()
}

func TestAnOperatorListIsShownForEveryKeyOfItsKeyGroup(t *testing.T) {
	synctest.Test(t, operatorShown)
}

func operatorShown(t *testing.T) {
	c := start(t, loading)
	c.Deploy(c.Job("job", "v1", 2))
	groups := keysOfAllGroups()
	c.Call("t/load", groups[3], "a")
	c.Call("t/load", groups[3]+"x", "b")
	c.Call("t/load", groups[4], "c")
	time.Sleep(quiet)
	loader := functions.TypeName{Namespace: "t", Name: "load"}
	for _, read := range []jobmanager.StateRead{{State: "parcels"}, {State: "parcels", Committed: true}} {
		if got := shown(t, c, loader, groups[4], read); !strings.Contains(got, `"type":"operator[string]","present":true,"value":["c"]`) {
			t.Errorf("%+v: %s", read, got)
		}
	}
	if page, err := c.Jobs.Keys(t.Context(), "job", loader, jobmanager.KeyRange{Limit: 10}); err != nil || len(page.Keys) > 0 {
		t.Errorf("keys %v, error %v", page.Keys, err)
	}
	_, err := c.Jobs.EditState(t.Context(), "job", loader, groups[4], jobmanager.StateEdit{State: "parcels", Delete: true})
	refused(t, err, "state-value", "shared between keys")
	c.Stop()
}
