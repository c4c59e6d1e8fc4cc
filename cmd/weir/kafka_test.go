package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// onBroker runs a command against an embedded broker, and returns its answer without what differs from run to run.
func onBroker(t *testing.T, address, stdin string, args ...string) string {
	t.Helper()
	var out, stderr bytes.Buffer
	s := &shell{in: strings.NewReader(stdin), out: &out, err: &stderr, dir: t.TempDir(), environ: []string{"WEIR_KAFKA=" + address}}
	code := s.run(t.Context(), args)
	text := out.String()
	if code != usererr.ExitOK {
		text += "[exit " + string(rune('0'+code)) + "] " + stderr.String()
	}
	return regexp.MustCompile(`"time":"[^"]*"`).ReplaceAllString(strings.ReplaceAll(text, address, "BROKER"), `"time":"T"`)
}

func TestRecordsAreProducedAndConsumed(t *testing.T) {
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	for _, step := range []struct{ stdin, args, want string }{
		{"", "produce clicks ann 5", "[exit 1] error: topic \"clicks\" does not exist\n  create it with weir topics clicks --create 1\n"},
		{"", "topics clicks --create 1", "PARTITION  LEADER  START  END\n0          0       0      0\n"},
		{"", "produce click ann 5", "[exit 1] error: topic \"click\" does not exist\n  similar topics: clicks\n  create it with weir topics click --create 1\n"},
		{"", "produce clicks ann 5", "produced  clicks[0]@0\n"},
		{"\xff\xfe", "produce clicks ann - --header source=test -o json", "{\n  \"topic\": \"clicks\",\n  \"partition\": 0,\n  \"offset\": 1\n}\n"},
		{"", "produce clicks bob", "produced  clicks[0]@2  tombstone (no VALUE given; use - to read the value from standard input)\n"},
		{"", "consume clicks -n 3", "ann  5\nann  \"\\xff\\xfe\"\nbob  (none)\n"},
		{"", "consume clicks --to-end --from 2 -o json",
			`{"topic":"clicks","partition":0,"offset":2,"time":"T","key":"bob","value":null}` + "\n"},
		{"", "consume clicks --to-end --from 1 -n 1 -o json",
			`{"topic":"clicks","partition":0,"offset":1,"time":"T","key":"ann","value":{"base64":"//4="},"headers":{"source":"test"}}` + "\n"},
		{"", "consume clicks --from soon", "[exit 2] error: --from soon: want start, end, or an offset\n"},
		{"", "consume clicks --from end -n 1 --timeout 50ms", "[exit 4] error: timed out\n  use --timeout to wait longer\n"},
		{"", "consume clicks --from end --timeout 50ms", "[exit 4] error: timed out\n  use --timeout to wait longer\n"},
		{"", "topics clicks --create 1", "[exit 1] error: topic \"clicks\" already exists; nothing was changed\n  weir topics clicks describes it\n"},
		{"", "__complete consume cl", "clicks\nweir-markers\n:4\n"},
		{"", "topics clicks --create 0", "[exit 2] error: --create requires a topic name and at least 1 partition\n"},
	} {
		if got := onBroker(t, broker.Address(), step.stdin, strings.Fields(step.args)...); got != step.want {
			t.Errorf("weir %s\ngot  %q\nwant %q", step.args, got, step.want)
		}
	}
}

func TestABrokerThatIsNotThereGivesTheExitCodeOfAnUnreachableServer(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	got := onBroker(t, address, "", "topics")
	if !strings.HasPrefix(got, "[exit 3] error: cannot reach the broker at BROKER: ") {
		t.Errorf("got %q", got)
	}
}

// late is a context whose time is over, and which has yet to notice.
type late struct{ context.Context }

func (late) Deadline() (time.Time, bool) { return time.Unix(0, 0), true }

func TestABrokerThatDoesNotAnswerWithinTheTimeOfACommandIsATimeout(t *testing.T) {
	if err := dialAny(late{t.Context()}, "127.0.0.1:1"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v", err)
	}
}

func TestWithoutAKafkaFlagTheServerNamesTheBroker(t *testing.T) {
	s := newStage(t)
	var stderr bytes.Buffer
	s.shell.out, s.shell.err = io.Discard, &stderr
	if code := s.shell.run(t.Context(), []string{"topics"}); code != usererr.ExitFailed {
		t.Errorf("exit %d", code)
	}
	if want := "error: the server has no default Kafka cluster\n  pass --kafka host:port\n"; stderr.String() != want {
		t.Errorf("stderr %q", &stderr)
	}
}

func TestAServerAppliesItsKafkaPrefixAndAllowsAMissingDefaultTopic(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	dir := t.TempDir()
	write(t, dir, "control.wasm", string(small(t, "control")))
	write(t, dir, "module.yaml", spreadDocument+"---\nkind: io.statefun.kafka.v1/egress\nspec: {id: demo/orders, address: embedded}\n")
	t.Setenv("WEIR_KAFKA", broker.ListenAddrs()[0])
	t.Setenv("WEIR_KAFKA_PREFIX", "team.")
	to, end := serving(t, dir)
	defer end()
	if out, code := outcome(t, dir, "deploy", to); code != usererr.ExitOK || !strings.Contains(out, `default egress topic "orders" is missing`) {
		t.Fatalf("exit %d: %s", code, out)
	}
	inState(t, dir, "spread", to, jobmanager.Running)
	if out, _ := outcome(t, dir, "topics"); !strings.Contains(out, "\nteam.weir-markers") || strings.Count(out, "\nteam.") != strings.Count(out, "\n")-1 {
		t.Errorf("want only prefixed topics:\n%s", out)
	}
}
