package remote_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
)

// service is a task with an endpoint on Weir's SDK. The test gives each call its result.
type service struct {
	*effectstest.Task
	t          *testing.T
	dispatcher *remote.Dispatcher
	wake       chan struct{}
	requests   chan string
	results    chan any // the fields of a result, or an error
}

func newService(t *testing.T, types *functions.EndpointTypes) *service {
	module := functions.Module{File: "t/*", Endpoints: []functions.Endpoint{{
		Functions: functions.TypeName{Namespace: "t", Name: "f"}, URL: "http://s" + endpointurl.ExtendedSuffix,
		Connections: 1, MaxBytes: 1 << 20, CallTimeout: time.Minute, Types: types,
	}}}
	module.DescribeRemote()
	s := &service{
		Task: effectstest.New(t, tasktest.ScopeFor(t, nil, module)), t: t,
		wake: make(chan struct{}, 1), requests: make(chan string, 1), results: make(chan any),
	}
	if types != nil {
		s.Scope.Secret = []byte("secret")
	}
	var err error
	s.dispatcher, err = remote.New(s.Applier, func(string, *functions.Endpoint) (remote.Client, error) { return s, nil }, s.wake)
	s.Must(err)
	t.Cleanup(s.dispatcher.Close)
	return s
}

func (s *service) Close() { close(s.results) }

func (s *service) Post(_ string, body []byte) ([]byte, error) {
	s.requests <- fieldsOf(string(body), 101)[0]
	switch result := (<-s.results).(type) {
	case string:
		return []byte(field(102, result)), nil
	case error:
		return nil, result
	}
	return nil, statefun.ErrUnavailable
}

// send queues a message for each value. The target is "key" or "key#handler".
func (s *service) send(target string, values ...string) {
	key, handler, named := strings.Cut(target, "#")
	for _, value := range values {
		ext := identity.ID{}.With(value).Append(nil)
		if named {
			ext = abi.AppendHeader(ext, abi.HeaderHandler, handler)
		}
		s.add(functions.Message{Kind: functions.KindSend, Sender: functions.NoSender, Key: []byte("f/" + key), Value: []byte(value), Ext: ext})
	}
}

func (s *service) add(m functions.Message) {
	s.Must(s.dispatcher.Run(effectstest.Fill(new(batch.Batch), m)))
}

// call checks the values in the next request, responds, and returns the request.
func (s *service) call(want string, result any) string {
	s.t.Helper()
	s.Must(s.dispatcher.Turn())
	request := <-s.requests
	var values []string
	for _, invocation := range fieldsOf(request, 3) {
		values = append(values, fieldsOf(fieldsOf(invocation, 2)[0], 3)[0])
	}
	if got := strings.Join(values, " "); got != want {
		s.t.Fatalf("the request has %q, want %q", got, want)
	}
	s.results <- result
	<-s.wake
	s.Must(s.dispatcher.Turn())
	return request
}

// fieldsOf returns the values of a field, with numbers in decimal.
func fieldsOf(message string, number protowire.Number) (values []string) {
	for b := []byte(message); len(b) > 0; {
		found, kind, n := protowire.ConsumeField(b)
		if value := b[protowire.SizeTag(found):]; found == number && kind == protowire.VarintType {
			v, _ := protowire.ConsumeVarint(value)
			values = append(values, fmt.Sprint(v))
		} else if found == number {
			v, _ := protowire.ConsumeString(value)
			values = append(values, v)
		}
		b = b[n:]
	}
	return values
}

func number(field uint64, n int64) string {
	return string(binary.AppendUvarint(binary.AppendUvarint(nil, field<<3), uint64(n)))
}

func done(n int64) string  { return number(9, n) }
func cause(n int64) string { return number(8, n) }

var (
	forward  = fieldsOf(sending("f"), 100)[0]
	failure  = field(6, field(2, "broken"))
	declined = field(6, number(1, 402)+field(2, "declined"))
)

func (s *service) expectLetters(want uint64) {
	s.t.Helper()
	if got := s.Scope.Stats.DeadLetters.Load(); got != want {
		s.t.Fatalf("got %d dead letters, want %d", got, want)
	}
}

func TestFinishedMessagesAreNotSentAgain(t *testing.T) {
	s := newService(t, nil)
	s.send("k", "a", "b", "c", "d", "e")
	s.call("a b c d e", forward+declined+done(1))
	s.Expect("to f")
	s.expectLetters(1)
	s.call("c d e", done(1))
	s.call("d e", forward+failure+done(1))
	s.Expect("to f")
	s.Scope.Steady += 1000
	s.call("e", done(1))
	s.expectLetters(1)
}

func TestAResultWithoutDoneIsHalvedAfterAFailure(t *testing.T) {
	s := newService(t, nil)
	s.send("k", "a", "b")
	s.call("a b", declined)
	s.call("a", forward)
	s.call("b", declined)
	s.Expect("to f")
	s.expectLetters(1)
}

func TestAnInconsistentResultHasNoEffect(t *testing.T) {
	for name, result := range map[string]string{
		"too many":          forward + done(3),
		"failure after all": forward + failure + done(2),
		"none done":         forward + done(0),
		"cause not done":    forward + cause(1) + done(1),
		"out of order":      forward + cause(1) + forward + cause(0) + done(2),
	} {
		t.Run(name, func(t *testing.T) {
			s := newService(t, nil)
			s.send("k", "a", "b")
			s.call("a b", result)
			s.Expect()
			s.call("a", done(1))
		})
	}
}

func TestIDsDoNotDependOnBatches(t *testing.T) {
	origins := func(s *service) (ids []identity.ID) {
		for _, m := range s.Expect("to f", "to f") {
			ids = append(ids, identity.Of(&m))
		}
		return ids
	}
	together, apart := newService(t, &functions.EndpointTypes{}), newService(t, &functions.EndpointTypes{})
	together.send("k", "a", "b")
	both := fieldsOf(together.call("a b", forward+cause(0)+forward+done(2)), 9)[0]
	var each []string
	for _, value := range []string{"a", "b"} {
		apart.send("k", value)
		each = append(each, fieldsOf(apart.call(value, forward+done(1)), 9)[0])
	}
	if both != each[0]+each[1] || each[0] == each[1] {
		t.Errorf("IDs in a batch: %x; alone: %x", both, each)
	}
	if a, b := origins(together), origins(apart); !slices.Equal(a, b) || a[0] == a[1] {
		t.Errorf("IDs of the sent messages after a batch: %x; alone: %x", a, b)
	}
}

func TestAnIDCoversTheHandlerAndNeverChanges(t *testing.T) {
	s := newService(t, &functions.EndpointTypes{})
	s.send("k#pay", "a")
	s.send("k#mail", "a")
	const want = "d5657c5c8ea4f9a893fb3d573defeeae4c7823da2924a33ea429e77264b03905"
	ids := fieldsOf(s.call("a a", done(2)), 9)[0]
	if got := fmt.Sprintf("%x", ids); got != want || ids[:statefun.IDBytes] == ids[statefun.IDBytes:] {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAMessageWithoutAnOriginWaitsUntilItsIDIsStored(t *testing.T) {
	s := newService(t, &functions.EndpointTypes{})
	s.add(functions.Message{Kind: functions.KindSend, Sender: functions.NoSender, Key: []byte("f/old"), Value: []byte("timer")})
	s.send("new", "a")
	s.Must(s.dispatcher.Turn())
	s.call("a", done(1))
	if !s.dispatcher.AwaitsCommit() || len(s.dispatcher.Capture()) == 0 {
		t.Fatal("the message does not wait for a checkpoint that has it")
	}
	var stored functions.Message
	if _, err := functions.ParseMessage(s.dispatcher.Held(0, []byte("f/old")), &stored); err != nil || !identity.Known(&stored) {
		t.Fatalf("the stored message has no origin: %v", err)
	}
	s.Scope.Trigger++
	s.Calls.Committed(s.Scope.Trigger)
	s.Scope.Steady += 1000
	first := s.call("timer", done(1))
	s.add(stored)
	if again := s.call("timer", done(1)); fieldsOf(first, 9)[0] != fieldsOf(again, 9)[0] {
		t.Error("the recovered message has another ID")
	}
}

func TestANewJobDeliversNoIDBeforeItsFirstCheckpoint(t *testing.T) {
	s := newService(t, &functions.EndpointTypes{})
	s.Scope.Provisional = true
	s.send("k", "first")
	s.Must(s.dispatcher.Turn())
	if !s.dispatcher.AwaitsCommit() {
		t.Fatal("the message does not wait for a checkpoint")
	}
	s.Scope.Trigger++
	s.Calls.Committed(s.Scope.Trigger)
	s.Scope.Steady += 1000
	s.call("first", done(1))
	s.send("k", "second")
	s.call("second", done(1))
}

func TestOnlyTheSameHandlerShowsThatARecordIsAtFault(t *testing.T) {
	for _, c := range []struct {
		types   *functions.EndpointTypes
		other   string
		letters uint64
	}{{&functions.EndpointTypes{}, "k2#ping", 0}, {&functions.EndpointTypes{}, "k2#pay", 1}, {nil, "k2#ping", 1}} {
		s := newService(t, c.types)
		s.send("k#pay", "a")
		s.call("a", failure+done(0))
		s.Scope.Steady += time.Minute.Milliseconds()
		s.call("a", failure+done(0))
		s.send(c.other, "b")
		s.call("b", done(1))
		s.Scope.Steady += time.Minute.Milliseconds()
		s.call("a", failure+done(0))
		s.expectLetters(c.letters)
		if blocked := strings.Contains(s.dispatcher.Delay(), `key "k" of t/f is blocked`); blocked != (c.letters == 0) {
			t.Errorf("%+v: the status is %q", c, s.dispatcher.Delay())
		}
	}
}

func TestAKeyThatKeepsTimingOutIsNamedWhileOthersSucceed(t *testing.T) {
	for _, second := range []error{statefun.ErrTimeout, statefun.ErrBusy} {
		s := newService(t, nil)
		s.send("slow", "a")
		s.call("a", statefun.ErrTimeout)
		s.Scope.Steady += 1000
		s.call("a", second)
		s.send("fast", "b")
		s.call("b", done(1))
		if got, want := s.dispatcher.Delay(), `key "slow" of t/f is blocked, because its calls keep timing out after 1m0s`; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		s.Scope.Steady += 1000
		s.call("a", done(1))
		if got := s.dispatcher.Delay(); got != "" {
			t.Errorf("after a success: %q", got)
		}
	}
}

func TestDeadlinesFollowAClockThatIsAhead(t *testing.T) {
	s := newService(t, nil)
	ahead := s.Scope.Now + time.Hour.Milliseconds()
	s.send("k", "a")
	s.call("a", number(10, ahead)+done(0))
	s.Scope.Steady += 1000
	if got, want := fieldsOf(s.call("a", done(1)), 8)[0], fmt.Sprint(time.Hour.Milliseconds()); got != want {
		t.Errorf("got the skew %s, want %s", got, want)
	}
	s.expectLetters(0)
}
