package integration_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job of these tests goes in rounds. At the beginning of one each key gets its number, and in its middle each is asked what it has.
// testdata/savepoint-v1-kinds is of this job: what a round leaves behind must stay as it is.
const (
	roundTime = 10 * time.Second
	// lifeMillis lets a value be seen in its own round and in the next.
	lifeMillis = 18_000
	// delayMillis has a message wait through whatever begins the next round, and come ahead of its middle.
	delayMillis = 12_000
)

// kindsKeys are each in a key group of their own.
var kindsKeys = []string{"ann", "bob", "eve", "kim"}

// The places of the states of everyKind: values count for themselves.
const (
	valueCount = iota
	valueFirst
)

const (
	stateMap = iota
	stateFreshMap
	stateList
	stateFreshList
	stateSum
	stateLeast
	stateMost
	stateBroadcast
	stateOperator
	stateCame
)

// everyKind has every kind of state. A message is the number of a round, "?", or one that was delayed.
var everyKind = runtimetest.Module{{
	Type: "t/kinds",
	States: []string{
		"count:int64", "first:string", "map:map[string]string", "freshMap:map[string]string", "list:list[string]", "freshList:list[string]",
		"sum:sum[int64]", "least:min[int64]", "most:max[int64]", "all:broadcast[string]string", "shared:operator[string]", "came:map[string]string",
	},
	Expires: map[string]*functions.Expiry{
		"first":     {After: functions.AfterWrite, Millis: lifeMillis},
		"freshMap":  {After: functions.AfterWrite, Millis: lifeMillis},
		"freshList": {After: functions.AfterWrite, Millis: lifeMillis},
	},
	Run: func(c *runtimetest.Call) error {
		if name, due, delayed := strings.Cut(string(c.Value), "@"); delayed {
			at, err := strconv.ParseInt(due, 10, 64)
			c.SetEntry(stateCame, name, fmt.Appendf(c.Entry(stateCame, name), "%+dms", c.Now-at)) // one that comes twice says so twice
			return err
		}
		if string(c.Value) == "?" {
			c.Reply([]byte(holdings(c)))
			return nil
		}
		round, err := strconv.Atoi(string(c.Value))
		if err != nil {
			return err
		}
		keep(c, round)
		putOff(c, round)
		return nil
	},
}, ballast}

func keep(c *runtimetest.Call, round int) {
	number := []byte(strconv.Itoa(round))
	c.SetInt(valueCount, c.Int(valueCount)+1)
	if c.States[valueFirst] == nil {
		c.Set(valueFirst, number)
	}
	for _, state := range []int{stateMap, stateFreshMap} {
		c.SetEntry(state, string(number), []byte(c.Key))
	}
	c.SetEntry(stateMap, strconv.Itoa(round-3), nil)
	for _, state := range []int{stateList, stateFreshList, stateOperator} {
		c.SetEntry(state, "", number)
	}
	if round >= 3 {
		c.SetEntry(stateList, "", nil)
	}
	for _, state := range []int{stateSum, stateLeast, stateMost} {
		c.SetEntry(state, "", binary.LittleEndian.AppendUint64(nil, uint64(round+1)))
	}
	if c.Key == kindsKeys[0] {
		c.SetEntry(stateBroadcast, string(number), []byte("on"))
		c.SetEntry(stateBroadcast, strconv.Itoa(round-3), nil)
	}
}

// putOff sets a timer that comes, one that the next round replaces, and one that it takes back; and delays a message to the next key.
func putOff(c *runtimetest.Call, round int) {
	message := func(name string) []byte { return fmt.Appendf(nil, "%s%d@%d", name, round, c.Now+delayMillis) }
	c.SendLater(c.Function, c.Key, message("timer"), delayMillis, fmt.Sprint("timer", round))
	c.SendLater(c.Function, c.Key, message("replaced"), delayMillis, "replaced")
	c.SendLater(c.Function, c.Key, message("canceled"), delayMillis, fmt.Sprint("canceled", round))
	c.Cancel(fmt.Sprint("canceled", round-1))
	c.SendLater(c.Function, kindsKeys[(slices.Index(kindsKeys, c.Key)+1)%len(kindsKeys)], message("sent"), delayMillis, "")
}

// holdings is all that a call finds.
func holdings(c *runtimetest.Call) string {
	number := func(state int) int {
		if b := c.Entry(state, ""); b != nil {
			return int(binary.LittleEndian.Uint64(b))
		}
		return 0
	}
	list := func(state int) (all []string) {
		for i := range number(state) {
			at := functions.MapNumber(int64(i))
			all = append(all, string(c.Entry(state, string(at[:]))))
		}
		return all
	}
	return fmt.Sprintf(holdingsForm, c.Int(valueCount), c.States[valueFirst], c.Entries(stateMap), c.Entries(stateFreshMap), list(stateList), list(stateFreshList),
		number(stateSum), number(stateLeast), number(stateMost), c.Entries(stateBroadcast), list(stateOperator), c.Entries(stateCame))
}

const holdingsForm = "count %d, first %s, map {%s}, fresh {%s}, list %v, fresh %v, sum %d, least %d, most %d, broadcast {%s}, operator %v, came {%s}"

// holdingsIn is what a key has in the middle of a round.
func holdingsIn(round int, key string) string {
	rounds := func(most int, suffix string) (all []string) {
		for r := max(0, round+1-most); r <= round; r++ {
			all = append(all, strconv.Itoa(r)+suffix)
		}
		return all
	}
	entries := func(most int, value string) string { return strings.Join(rounds(most, "="+value), " ") }
	var came []string
	for _, name := range []string{"sent", "timer"} {
		for r := range round {
			came = append(came, fmt.Sprint(name, r, "=+0ms"))
		}
	}
	return fmt.Sprintf(holdingsForm, round+1, strconv.Itoa(round/2*2), entries(3, key), entries(2, key), rounds(3, ""), rounds(2, ""),
		(round+1)*(round+2)/2, 1, round+1, entries(3, "on"), rounds(round+1, ""), strings.Join(came, " "))
}

// beginRound gives each key the number of a round, when its time has come. The clock of every bubble begins at the same moment.
func beginRound(c *backed, round int) {
	time.Sleep(time.Until(bubbleBegins.Add(time.Duration(round) * roundTime)))
	for _, key := range kindsKeys {
		c.Broker.Produce("in", key, []byte(strconv.Itoa(round)))
	}
}

var bubbleBegins = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// checkRound wants each key to have what it should in the middle of a round. With state on disk that comes from the file: the round's entries of maps and
// lists, and its timer, which the next round finds.
func checkRound(t *testing.T, c *backed, round int) {
	t.Helper()
	time.Sleep(time.Until(bubbleBegins.Add(time.Duration(round)*roundTime + roundTime/2)))
	c.evict(kindsKeys...)
	for _, key := range kindsKeys {
		number, place := strconv.Itoa(round), functions.MapNumber(int64(round))
		c.isOnItsBackend(t,
			append(functions.AppendMapEntry(nil, []byte(key), []byte(number)), key...),
			append(functions.AppendMapEntry(nil, []byte(key), place[:]), number...),
			[]byte(key+"timer"+number))
	}
	for _, key := range kindsKeys {
		if got, want := string(c.Call("t/kinds", key, "?").Body), holdingsIn(round, key); got != want {
			t.Fatalf("round %d, in %s: %s has\n%s, want\n%s", round, c.Backend, key, got, want)
		}
	}
}

// playRounds has one thing befall the job at the beginning of each round, while its records are on their way. What is due in that round was
// delayed in the one before.
func playRounds(t *testing.T, c *backed, befall ...func()) {
	t.Helper()
	c.Deploy(c.Job("job", "v1", 2, "t/kinds"))
	for round, do := range slices.Insert(befall, 0, func() {}) {
		beginRound(c, round)
		do()
		checkRound(t, c, round)
	}
	if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Running || len(c.Broker.Records("dead")) > 0 {
		t.Errorf("%+v, error %v, dead letters %+v", view, err, c.Broker.Records("dead"))
	}
}

func TestEveryKindOfStateIsExactThroughCrashesAndOtherParallelismsOnEveryBackend(t *testing.T) {
	onEveryBackend(t, everyKind, func(t *testing.T, c *backed) {
		crash := func() {
			c.Crash()
			c.Start()
			running(t, c.Cluster, "job")
		}
		playRounds(t, c, crash, func() { scale(t, c.Cluster, 5) }, func() { synctest.Wait(); crash() }, func() { scale(t, c.Cluster, 1) })
	})
}

// From each backend to each other one.
func TestEveryKindOfStateGoesToAnotherBackend(t *testing.T) {
	for how, change := range map[string]func(*testing.T, *backed, *functions.Job){
		"by a savepoint": func(t *testing.T, c *backed, job *functions.Job) {
			moved(t, c.Cluster, job, fmt.Sprint("at-", time.Now().Unix()))
		},
		"by a version": func(_ *testing.T, c *backed, job *functions.Job) { c.Deploy(job) },
	} {
		t.Run(how, func(t *testing.T) {
			withBackends(t, everyKind, func(t *testing.T, c *backed) {
				to := func(backend string) func() {
					return func() {
						c.Backend = backend
						change(t, c, c.Job("job", "v1", 2, "t/kinds"))
					}
				}
				c.Backend = functions.MemoryState
				playRounds(t, c, to(functions.DiskState), to(functions.RedisState), to(functions.MemoryState),
					to(functions.RedisState), to(functions.DiskState), to(functions.MemoryState))
			})
		})
	}
}
