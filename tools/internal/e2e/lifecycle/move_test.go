//go:build e2e

package lifecycle

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

const payerDocument = `{kind: weir.v1/job, spec: {name: %[1]s, compatibility: 0.7.0, parallelism: 2}}
---
{kind: weir.v1/module, spec: {file: payer.wasm}}
---
{kind: weir.v1/service, spec: {id: payments, url: %[2]q}}
---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: %[3]q, consumerGroupId: %[1]s,
  startupPosition: {type: earliest}, topics: [{topic: %[4]s, targets: [test/payer]}]}}
---
{kind: io.statefun.kafka.v1/egress, spec: {id: out, address: %[3]q, topic: %[1]s-out, create: 2}}
---
{kind: io.statefun.kafka.v1/egress, spec: {id: receipts, address: %[3]q, topic: %[1]s-receipts, create: 2}}
`

// move is a job that pays orders, and the two clusters between which it moves.
type move struct {
	*world
	from, to *site
	provider *provider
	service  string // the provider's URL
	mirror   *kafkabroker.Mirror
	orders   int // produced so far
}

// The steps are those of the runbooks in docs/storage.md.
func TestAJobMovesToAMirror(t *testing.T) {
	dir := t.TempDir()
	if err := guest.Build(t.Context(), filepath.Join(dir, "payer.wasm"), "./testdata/payer"); err != nil {
		t.Fatal(err)
	}
	weir := filepath.Join(t.TempDir(), "weir")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-tags", "grpcnotrace,failpoint", "-o", weir, "github.com/weir-run/weir/cmd/weir")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build weir with failpoints: %v\n%s", err, out)
	}
	from, to := startSite(t), startSite(t)
	run := func(name string, test func(*move)) {
		t.Run(name, func(t *testing.T) {
			m := &move{world: &world{T: t, job: strings.ToLower(name), dir: dir}, from: from, to: to}
			m.provider = &provider{keys: map[string]bool{}, paid: map[string]int{}}
			service := httptest.NewServer(m.provider)
			defer service.Close()
			m.service = service.URL
			m.server = must(binary.Start(t.Context(), binary.Config{Path: weir, Data: t.TempDir(), Log: t.Output()}))
			defer m.server.Kill()
			test(m)
		})
	}
	run("Planned", plannedMove)
	run("Unplanned", unplannedMove) // last, because it kills the old cluster
}

// plannedMove keeps the topics' names, and mirrors the markers too. Weir is killed in each step.
func plannedMove(m *move) {
	in := m.job + "-in"
	m.start("topics=planned-.*,weir-markers", "replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy")
	m.order(m.from, in, 200)
	m.awaitRecords(m.to, in, m.orders)
	m.describe(m.to, in)
	m.wantRefusal(m.to.id, "deploy", "--dry-run")
	m.wantRefusal(m.to.id, "deploy")
	m.crash() // the producers stop
	m.order(m.from, in, 200)
	m.crash() // the job drains
	m.awaitRecords(m.from, m.job+"-receipts", m.orders)
	m.eventually("the job has no lag", func() bool {
		lines := strings.Split(strings.TrimSpace(m.weir("offsets", m.job)), "\n")[1:]
		return len(lines) == 4 && !slices.ContainsFunc(lines, func(line string) bool { return !strings.HasSuffix(line, " 0") })
	})
	m.run("pause", m.job)
	m.crash() // the mirror drains
	for _, topic := range []string{in, m.job + "-out", m.job + "-receipts"} {
		m.awaitRecords(m.to, topic, m.orders)
	}
	m.check(m.mirror.Kill())

	deploy := []string{"deploy", "--move-to", m.to.id, "--start-from", "latest"}
	m.run(append(deploy, "--dry-run")...)
	for _, point := range []string{"move-stopped", "rewrite-prepared", "move-committed"} {
		m.killAt(point, deploy)
	}
	m.runThroughKills(deploy)
	m.crash() // before any new record
	m.order(m.to, in, 200)
	m.crash() // the producers have started
	m.run("pause", m.job)
	m.order(m.to, in, 200)
	m.run(deploy...) // the choice is used up, so this resumes the job and skips nothing
	m.awaitRecords(m.to, m.job+"-receipts", m.orders)
	m.run("pause", m.job)
	if repeated := m.audit(m.to.values(m, m.job+"-out")); repeated > 0 {
		m.Errorf("%d orders were counted twice", repeated)
	}
	if got := len(m.from.read(m.Context(), m.job+"-out")); got != 400 {
		m.Errorf("the old cluster has %d output records, want 400", got)
	}
}

// unplannedMove loses the old cluster while the job is behind the mirror, and ahead of its
// translated offsets. MirrorMaker's default policy renames the topic.
func unplannedMove(m *move) {
	in, mirrored := m.job+"-in", "old."+m.job+"-in"
	m.start("topics=" + in)
	m.order(m.from, in, 200)
	m.awaitRecords(m.from, m.job+"-receipts", m.orders)
	m.eventually("the group's offsets are translated", func() bool {
		offsets, _ := m.to.admin.FetchOffsets(m.Context(), m.job)
		return len(offsets[mirrored]) == 4
	})
	output := m.from.values(m, m.job+"-out")
	m.check(m.server.Kill())
	m.order(m.from, in, 100)
	m.awaitRecords(m.to, mirrored, m.orders)
	m.check(m.mirror.Kill())
	m.check(m.from.Kill())
	m.check(m.server.Restart(m.Context()))

	unread := 0
	ends := must(m.to.admin.ListEndOffsets(m.Context(), mirrored))
	must(m.to.admin.FetchOffsets(m.Context(), m.job)).Each(func(o kadm.OffsetResponse) {
		unread += int(ends[mirrored][o.Partition].Offset - o.At)
	})
	if unread <= 100 {
		m.Fatalf("%d records follow the translated offsets, so none repeats", unread)
	}
	m.describe(m.to, mirrored)
	m.wantRefusal(m.to.id, "deploy", "--dry-run")
	deploy := []string{"deploy", "--move-to", m.to.id, "--start-from", "group", "--rename-topics", in + "=" + mirrored, "--old-cluster-gone"}
	m.run(append(deploy, "--dry-run")...)
	m.killAt("move-stopped", deploy)
	m.killAt("move-committed", deploy)
	m.run(deploy...)
	m.awaitRecords(m.to, m.job+"-out", unread)
	m.crash()
	if paid := len(m.provider.payments()); paid != 200 {
		m.Fatalf("%d orders are paid before any decision, want 200", paid)
	}
	m.decide(unread)
	m.awaitRecords(m.to, m.job+"-receipts", unread)
	m.run("restore-report", m.job, "--acknowledge")

	m.order(m.to, mirrored, 100) // new input needs no decision
	m.awaitRecords(m.to, m.job+"-receipts", unread+100)
	m.run("pause", m.job)
	if repeated := m.audit(append(output, m.to.values(m, m.job+"-out")...)); repeated != unread-100 {
		m.Errorf("%d orders were counted twice, want the %d after the translated offsets", repeated, unread-100)
	}
}

// start deploys the job on the old cluster, and starts the mirror. The input begins after deleted
// records, so its offsets differ from those of its copy.
func (m *move) start(mirrorSettings ...string) {
	in := m.job + "-in"
	must(m.from.admin.CreateTopic(m.Context(), 4, 1, nil, in))
	m.check(m.from.produce(m.Context(), in, -100, 0))
	deleted := must(m.from.admin.DeleteRecords(m.Context(), must(m.from.admin.ListEndOffsets(m.Context(), in)).Offsets()))
	deleted.Each(func(r kadm.DeleteRecordsResponse) {
		if r.Err != nil || r.LowWatermark <= 0 {
			m.Fatalf("partition %d starts at %d: %v", r.Partition, r.LowWatermark, r.Err)
		}
	})
	m.describe(m.from, in)
	m.check(m.server.Deploy(m.Context(), m.dir, m.job))
	m.mirror = must(kafkabroker.StartMirror(m.Context(), m.TempDir(), m.from.Broker, m.to.Broker, mirrorSettings...))
	m.Cleanup(func() {
		m.mirror.Kill()
		if m.Failed() {
			m.Logf("MirrorMaker:\n%s", must(os.ReadFile(m.mirror.Log)))
		}
	})
}

// describe writes the module.yaml for a cluster.
func (m *move) describe(s *site, input string) {
	m.check(os.WriteFile(filepath.Join(m.dir, "module.yaml"), fmt.Appendf(nil, payerDocument, m.job, m.service, s.Address(), input), 0o600))
}

func (m *move) order(s *site, topic string, n int) {
	m.check(s.produce(m.Context(), topic, m.orders, m.orders+n))
	m.orders += n
}

// run runs a command, and logs its output.
func (m *move) run(args ...string) {
	m.Helper()
	m.Logf("$ weir %s\n%s", strings.Join(args, " "), m.weir(args...))
}

func (m *move) wantRefusal(text string, args ...string) {
	m.Helper()
	out, err := m.server.Command(m.Context(), m.dir, args...)
	if err == nil || !strings.Contains(out+err.Error(), text) {
		m.Fatalf("weir %v: got %v, want a refusal with %q\n%s", args, err, text, out)
	}
	m.Logf("%s%v", out, err)
}

// killAt runs a command during which Weir kills itself at a failpoint, and restarts Weir.
func (m *move) killAt(point string, args []string) {
	m.server.Setenv("WEIR_FAILPOINT=" + point)
	m.crash()
	out, err := m.server.Command(m.Context(), m.dir, args...)
	m.Logf("at %s: %s%v", point, out, err)
	m.eventually("Weir is killed at "+point, m.server.Ended)
	m.server.Setenv()
	m.crash()
}

// runThroughKills kills Weir ever later in a command, and repeats the command after each restart,
// as an operator would, until it succeeds.
func (m *move) runThroughKills(args []string) {
	for delay := 20 * time.Millisecond; ; delay *= 2 {
		done := make(chan error, 1)
		go func() {
			_, err := m.server.Command(m.Context(), m.dir, args...)
			done <- err
		}()
		select {
		case err := <-done:
			m.check(err)
			return
		case <-time.After(delay):
			m.crash()
			m.Logf("killed %v into the command: %v", delay, <-done)
		}
	}
}

// decide looks up n held calls at the provider. It completes those that are paid, and sends the rest.
func (m *move) decide(n int) {
	var held []string
	m.eventually(fmt.Sprint(n, " calls are held"), func() bool {
		out, _ := m.server.Command(m.Context(), m.dir, "calls", "export", m.job)
		held = slices.Collect(strings.Lines(out))
		return len(held) == n
	})
	paid := m.provider.payments()
	var decisions []byte
	for _, line := range held {
		var call struct{ ID, RequestBody string }
		m.check(json.Unmarshal([]byte(line), &call))
		if paid[call.RequestBody] > 0 {
			decisions = fmt.Appendf(decisions, `{"id":%q,"action":"complete","status":200,"body":%s}`+"\n", call.ID, call.RequestBody)
		} else {
			decisions = fmt.Appendf(decisions, `{"id":%q,"action":"send"}`+"\n", call.ID)
		}
	}
	m.check(os.WriteFile(filepath.Join(m.dir, "decisions.jsonl"), decisions, 0o600))
	m.run("calls", "decide", m.job, "decisions.jsonl", "--yes")
}

// audit checks that each order is paid once and has output, and that each key counts up by 1. It
// returns the number of output records that repeat an order.
func (m *move) audit(output []string) (repeated int) {
	seen, counts := map[int]bool{}, map[int]int{}
	for _, value := range output {
		var order, count int
		must(fmt.Sscan(value, &order, &count))
		seen[order] = true
		if counts[order%20]++; counts[order%20] != count {
			m.Fatalf("order %d has the count %d, want %d", order, count, counts[order%20])
		}
	}
	paid := m.provider.payments()
	for order := range m.orders {
		if n := paid[strconv.Itoa(order)]; n != 1 || !seen[order] {
			m.Errorf("order %d is paid %d times; it has output: %v", order, n, seen[order])
		}
	}
	return len(output) - m.orders
}

func (s *site) values(m *move, topic string) (values []string) {
	for _, r := range s.read(m.Context(), topic) {
		values = append(values, string(r.Value))
	}
	return values
}

// awaitRecords waits until a topic has n committed records, and fails if it has more.
func (m *move) awaitRecords(s *site, topic string, n int) {
	m.Helper()
	m.eventually(fmt.Sprint(topic, " has ", n, " records"), func() bool {
		got := len(s.read(m.Context(), topic))
		if got > n {
			m.Fatalf("%s has %d records, want %d", topic, got, n)
		}
		return got == n
	})
}

func (m *move) eventually(what string, done func() bool) {
	m.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			m.Fatalf("waited in vain until %s\n%s%s", what, m.weir("jobs", m.job), m.weir("events", m.job))
		}
	}
}
