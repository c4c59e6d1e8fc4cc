package taskmanager

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

// FuzzDelayed reads any bytes as an entry of a delayed message; what is read, written again, reads back equal.
func FuzzDelayed(f *testing.F) {
	own := functions.Message{Sender: 1, Target: 1, Key: []byte("ann"), SenderKey: []byte("ann"), Time: 900, Value: []byte("close")}
	other := functions.Message{Sender: 1, Target: 2, Key: []byte("bob"), SenderKey: []byte("ann"), Time: 2000, Ext: functions.AppendHeader(nil, []byte("k"), []byte("v"))}
	for _, d := range []delayed{{message: own, due: 1000, token: []byte("t")}, {message: own, due: 1000, number: 300}, {message: other, due: 1000}} {
		f.Add(d.appendName(nil), d.appendValue(nil))
	}
	f.Add([]byte{0, 0, 0, 128}, []byte{})
	f.Fuzz(func(t *testing.T, name, value []byte) {
		var d, again delayed
		if d.parse(name, value) != nil {
			return
		}
		if err := again.parse(d.appendName(nil), d.appendValue(nil)); err != nil || !reflect.DeepEqual(shown(&again), shown(&d)) {
			t.Fatalf("%v: %+v, want %+v", err, shown(&again), shown(&d))
		}
	})
}

// shown is a delayed message in which nil and empty look the same.
func shown(d *delayed) string {
	m := &d.message
	return fmt.Sprintf("%d %d %q %q %d %q %q %d %q %d", m.Target, m.Sender, m.Key, m.SenderKey, m.Time, m.Value, m.Ext, d.due, d.token, d.number)
}

func TestAlarmsComeAsTheyAreDue(t *testing.T) {
	random, room := rand.New(rand.NewPCG(1, 2)), make([]rung, 3)
	for groups := 1; groups < 12; groups++ {
		a := newAlarms(3, 3+groups, nil)
		var twin []string // times and names, which sort as alarms come
		now := int64(1000)
		for range 4000 {
			for range random.IntN(4) {
				group, due := random.IntN(groups), now+random.Int64N(200)
				name := strings.Repeat("n", random.IntN(100)) + strconv.Itoa(len(twin))
				if groups%2 == 1 && random.IntN(50) > 0 {
					name = fmt.Sprintf("%0*d", tagBytes, len(twin))
				}
				a.add(functions.KeyGroup(3+group), due, []byte(name))
				twin = append(twin, fmt.Sprintf("%06d %d %s", due, 3+group, name))
			}
			slices.Sort(twin)
			now += random.Int64N(6)
			var came []string
			for a.due() <= now {
				for _, e := range a.next(now, room) {
					came = append(came, fmt.Sprintf("%06d %d %s", e.due, e.group, e.name))
				}
			}
			if !slices.IsSortedFunc(came, func(a, b string) int { return strings.Compare(a[:6], b[:6]) }) {
				t.Fatalf("out of order: %v", came)
			}
			slices.Sort(came)
			if n := len(came); !slices.Equal(came, twin[:n]) || n < len(twin) && twin[n][:6] <= fmt.Sprintf("%06d", now) {
				t.Fatalf("at %d came %v, want the first of %v", now, came, twin)
			}
			twin = twin[len(came):]
			if a.count != len(twin) {
				t.Fatalf("%d alarms, want %d", a.count, len(twin))
			}
		}
		for len(a.next(never-1, room)) > 0 {
		}
		if a.rest(); a.bytes != 0 || a.count != 0 || a.due() != never {
			t.Errorf("nothing is left but %d bytes, %d alarms, and one due at %d", a.bytes, a.count, a.due())
		}
	}
}

func TestAlarmsKeepTheirNamesAndTheirOrderThroughAllMerges(t *testing.T) {
	type told struct {
		due  int64
		name string
	}
	random := rand.New(rand.NewPCG(3, 4))
	var g groupAlarms
	var twin []told // in the order in which they were sent
	take := func(n int) {
		slices.SortStableFunc(twin, func(a, b told) int { return cmp.Compare(a.due, b.due) })
		for _, want := range twin[:n] {
			if got := (told{g.first(), string(g.next(nil))}); got != want {
				t.Fatalf("%d %q came, want %d %q", got.due, got.name, want.due, want.name)
			}
		}
		twin = twin[n:]
	}
	for number := range uint64(40_000) {
		d := delayed{number: 1 + number, message: functions.Message{SenderKey: []byte(strconv.FormatUint(random.Uint64()>>random.IntN(64), 2))}}
		due := random.Int64N(1 << (1 + random.IntN(40)))
		if number/3000%4 == 0 { // as when all have the same delay
			due = int64(number / 3)
		}
		g.add(due, d.appendName(nil))
		if twin = append(twin, told{due, string(d.appendName(nil))}); random.IntN(2000) == 0 {
			take(random.IntN(len(twin) / 8))
		}
	}
	if g.levels[len(levelBytes)] == 0 || len(g.heap) > 300 {
		t.Errorf("%d alarms are in %v runs, by level", g.count, g.levels)
	}
	if take(len(twin)); g.count != 0 || g.size() > minRuns*alarmBytes || g.levels != [len(g.levels)]int{} {
		t.Errorf("nothing is left but %d alarms, %d bytes and %v runs", g.count, g.size(), g.levels)
	}
}

func TestAlarmsOfReplacedMessagesDoNotGather(t *testing.T) {
	t.Run("DueLaterEachTime", func(t *testing.T) { replaceDelayed(t, func(int64) int64 { return 3_600_000 }) })
	t.Run("DueAtOneTime", func(t *testing.T) { replaceDelayed(t, func(passed int64) int64 { return 3_600_000 - passed }) })
}

// replaceDelayed delays messages again and again, by what delay says when some ms have passed.
func replaceDelayed(t *testing.T, delay func(passed int64) int64) {
	task := benchTask(t, functions.ExactlyOnce)
	const keys, rounds = 200, 200
	op := &abi.Op{Kind: abi.Later, Topic: []byte("close")}
	for round := range rounds {
		task.now++
		op.Delay = delay(int64(round))
		for i := range keys {
			key := strconv.AppendInt(nil, int64(i), 10)
			task.delay(&functions.Message{Key: key, SenderKey: key}, op)
			if round%2 == 0 {
				task.cancelDelayed(0, key, op.Topic)
				task.delay(&functions.Message{Key: key, SenderKey: key}, op)
			}
		}
		writeDelayed(t, task)
		for range task.groups {
			turnDue(t, task)
		}
		if task.alarms.count > minAlarms+3*keys {
			t.Fatalf("%d alarms for %d messages after %d rounds", task.alarms.count, keys, round+1)
		}
	}
	task.now += op.Delay
	came := map[string]int{}
	for task.alarms.count > 0 {
		for _, m := range turnDue(t, task) {
			came[string(m.Key)]++
		}
	}
	for key, n := range came {
		if n != 1 {
			t.Errorf("%s came %d times", key, n)
		}
	}
	if len(came) != keys {
		t.Errorf("%d messages came, want %d", len(came), keys)
	}
}

func TestAlarmsDoNotGatherWhileTimersRing(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	send := func(key string, delay int64) {
		task.delay(&functions.Message{Key: []byte(key), SenderKey: []byte(key)}, &abi.Op{Kind: abi.Later, Topic: []byte("t"), Delay: delay})
	}
	for range 2 * minAlarms { // each in the place of the one before
		task.now++
		send("again", 3_600_000)
	}
	for range 2 * task.groups {
		send("soon", 1)
		writeDelayed(t, task)
		task.now++
		if sent := turnDue(t, task); len(sent) != 1 {
			t.Fatalf("%d messages came, want one", len(sent))
		}
	}
	if task.alarms.count > 2 {
		t.Errorf("%d alarms for 1 message", task.alarms.count)
	}
}

func TestAClockThatIsSetChangesWhenMessagesComeAndNotWhich(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	began := task.now
	for i := range 100 {
		key := strconv.AppendInt(nil, int64(i), 10)
		task.delay(&functions.Message{Key: key, SenderKey: key}, &abi.Op{Kind: abi.Later, Delay: int64(1 + i)})
	}
	writeDelayed(t, task)
	came := 0
	for _, step := range []struct {
		clock int64 // since began
		want  int
	}{{50, 50}, {-1_000_000_000, 50}, {49, 50}, {51, 51}, {1_000_000_000, 100}} {
		task.now = began + step.clock
		for range task.groups {
			for _, m := range turnDue(t, task) {
				if string(m.Key) != strconv.Itoa(came) {
					t.Errorf("%s came as number %d", m.Key, came)
				}
				came++
			}
		}
		if wait := task.wait(); came != step.want || wait < 0 || wait > clockLook && came < 100 {
			t.Errorf("at %d ms: %d came, want %d; the next look at the clock is in %v", step.clock, came, step.want, wait)
		}
	}
}

func TestTimersThatAreLateDoNotFillTheMailbox(t *testing.T) {
	for _, size := range []int{1, 2 << 10} {
		t.Run(fmt.Sprint(size, " bytes each"), func(t *testing.T) {
			task := relayTask(t)
			const timers = 10_000
			for i := range timers {
				key := strconv.AppendInt(nil, int64(i), 10)
				task.delay(&functions.Message{Key: key, SenderKey: key, Value: make([]byte, size)}, &abi.Op{Kind: abi.Later, Topic: []byte("t"), Delay: 1})
			}
			writeDelayed(t, task)
			task.now += 10 * lateMillis
			for task.alarms.due() != never || task.mailbox.bytes > 0 {
				if err := task.process(); err != nil {
					t.Fatal(err)
				}
				if task.mailbox.bytes > pollLimit+pollLimit/8 {
					t.Fatalf("%d bytes of messages wait, and %d timers", task.mailbox.bytes, task.alarms.count)
				}
			}
			if n := task.stats.invocations.Load(); n != 3*timers {
				t.Errorf("%d invocations of %d timers", n, timers)
			}
		})
	}
}

func TestPeersGetNoCreditWhileParkedMessagesRunBack(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	message := functions.Message{Key: []byte("hot"), Value: make([]byte, 1<<20)}
	task.retries.block(&message, task.steady+1)
	for task.retries.bytes <= parkedLimit {
		task.retries.holds(&message)
	}
	task.steady++
	task.wakeRetries()
	for task.mailbox.bytes > mailboxLimit {
		if more, err := task.mailbox.next(&message); err != nil || !more {
			t.Fatal(more, err)
		}
		if !task.retries.holds(&message) { // the first fails again
			task.retries.block(&message, task.steady+1000)
		}
	}
	task.in[0].owed = window()
	if task.repay(0); task.in[0].owed == 0 || task.returning() == 0 {
		t.Errorf("credit was given with %d bytes parked and %d on their way back", task.retries.bytes, task.returning())
	}
}

// turnDue is the part of a turn that sends what is due, and what it sent: timers, and then what is in the mailbox.
func turnDue(t testing.TB, task *task) (sent []functions.Message) {
	t.Helper()
	task.resetBatches()
	if err := task.sendDue(); err != nil {
		t.Fatal(err)
	}
	for i := range task.batches {
		b := &task.batches[i]
		sent = append(sent, b.messages[:b.n]...)
	}
	for {
		var m functions.Message
		more, err := task.mailbox.next(&m)
		if err != nil {
			t.Fatal(err)
		}
		if !more {
			return sent
		}
		sent = append(sent, m)
	}
}
