package integration_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// site is a kfake cluster with an ID. It keeps the values that are committed to its topic "out".
type site struct {
	*kfake.Cluster
	t       *testing.T
	address string
	client  *kgo.Client
	output  []string
}

func newSite(t *testing.T, id string, topics ...string) *site {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(id), kfake.SeedTopics(1, append(topics, "out")...))
	s := &site{Cluster: cluster, t: t}
	s.check(err)
	t.Cleanup(cluster.Close)
	s.address = cluster.ListenAddrs()[0]
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond))
	s.check(err)
	t.Cleanup(s.client.Close)
	return s
}

func (s *site) check(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// write produces a record for each letter.
func (s *site) write(topic, letters string) {
	for _, letter := range letters {
		s.check(s.client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Key: []byte("ann"), Value: []byte{byte(letter)}}).FirstErr())
	}
}

func (s *site) commit(topic string, offset int64) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	s.check(kadm.NewClient(s.client).CommitAllOffsets(s.t.Context(), "shop", offsets))
}

func (s *site) committed(topic string) int64 {
	offsets, err := kadm.NewClient(s.client).FetchOffsets(s.t.Context(), "shop")
	s.check(err)
	return offsets[topic][0].At
}

// expect waits until the output has as many values as want, which are separated by spaces.
func (s *site) expect(want string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for len(s.output) < len(strings.Fields(want)) && ctx.Err() == nil {
		s.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { s.output = append(s.output, string(r.Value)) })
	}
	if got := strings.Join(s.output, " "); got != want {
		s.t.Fatalf("the output is %q, want %q", got, want)
	}
}

// mover runs a job that numbers its records, with the real Kafka adapters.
type mover struct {
	*runtimetest.Cluster
	t        *testing.T
	embedded atomic.Pointer[site] // what --kafka names
	payments atomic.Int64         // for the records "$"
}

func newMover(t *testing.T, embedded *site) *mover {
	m := &mover{Cluster: runtimetest.New(t, runtimetest.NewBroker(1)), t: t}
	m.embedded.Store(embedded)
	m.Modules["v1"] = runtimetest.Module{{Type: "t/number", States: []string{"n"}, Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}}, Run: func(c *runtimetest.Call) error {
		if string(c.Value) == "$" {
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")})
		}
		c.SetInt(0, c.Int(0)+1)
		c.Put("out", c.Key, fmt.Appendf(nil, "%s%d", c.Value, c.Int(0)))
		return nil
	}}}
	env := func() connector.Env {
		return connector.Env{Log: slog.New(slog.DiscardHandler), Kafka: connector.Kafka{Default: functions.Cluster{Address: m.embedded.Load().address}}}
	}
	m.Configure = func(c *taskmanager.Config) {
		c.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			return kafkaio.Connector.OpenIngress(env(), (*router.IngressRequest)(r))
		}
		c.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
			m.payments.Add(1)
			return router.ServiceResponse{Status: 200}, nil
		}
		c.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			return kafkaio.Connector.OpenEgress(env(), (*router.EgressRequest)(r))
		}
	}
	m.ConfigureJobs = func(c *jobmanager.Config) {
		c.ClusterID = func(ctx context.Context, cluster functions.Cluster) (string, error) {
			client, err := kafkaio.OpenJobClient(env(), cluster)
			if err != nil {
				return "", err
			}
			defer client.Close()
			return client.ClusterID(ctx)
		}
		c.Logs = func(ctx context.Context, in *functions.Ingress, at time.Time) ([]router.Log, error) {
			return kafkaio.ListLogs(ctx, env(), in, at)
		}
	}
	m.Start()
	m.Ready()
	return m
}

// at returns the job with an address. A topic with a star is a pattern.
func (m *mover) at(address, topic string) *functions.Job {
	job := m.Job("job", "v1", 1, "t/number")
	in := &job.Ingresses[0]
	job.Compatibility, in.ExplicitID = functions.Release060, true
	in.Cluster.Address, job.Egresses[0].Cluster.Address, in.Group, in.Topics[0].Topic = address, address, "shop", topic
	if strings.Contains(topic, "*") {
		in.Topics[0].Topic, in.Topics[0].Pattern = "", topic
	}
	return job
}

func (m *mover) move(job *functions.Job, choice offsetplan.Move) (jobmanager.DeployedView, error) {
	return m.Jobs.Deploy(m.t.Context(), job, jobmanager.DeployOptions{Move: choice})
}

func (m *mover) refused(err error, code, text string) {
	m.t.Helper()
	if p, ok := errors.AsType[*router.Problem](err); !ok || p.Type != code || !strings.Contains(p.Detail, text) {
		m.t.Fatalf("got %v, want %s with %q", err, code, text)
	}
}

func (m *mover) await(what string, done func(jobmanager.JobView) bool) {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		view, err := m.Jobs.Job(m.t.Context(), "job")
		if err == nil && done(view) {
			return
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("waited for %s, but the job is %s: %s %v", what, view.State, view.Error, err)
		}
	}
}

func TestAJobMovesToAMirrorOnlyByChoice(t *testing.T) {
	t.Parallel()
	east, west := newSite(t, "east", "in"), newSite(t, "west", "in")
	m := newMover(t, east)
	m.Deploy(m.at(east.address, "in"))
	east.write("in", "abc")
	east.expect("a1 b2 c3")
	west.write("in", "cdef") // the mirror began at c

	moved, choice := m.at(west.address, "in"), offsetplan.Move{To: "west", StartFrom: "group"}
	for _, test := range []struct {
		choice     offsetplan.Move
		code, text string
	}{
		{offsetplan.Move{}, "other-cluster", "--move-to west --start-from"},
		{offsetplan.Move{To: "west"}, "other-cluster", "--start-from"},
		{offsetplan.Move{StartFrom: "latest"}, "cannot-move", "need --move-to"},
		{offsetplan.Move{To: "east", StartFrom: "latest"}, "cannot-move", "is cluster west"},
		{offsetplan.Move{To: "west", StartFrom: "in/0=5"}, "cannot-move", "outside the log"},
		{choice, "cannot-move", "has no offset"},
	} {
		_, err := m.move(moved, test.choice)
		m.refused(err, test.code, test.text)
	}
	east.write("in", "d")
	east.expect("a1 b2 c3 d4") // the old version has kept running

	west.commit("in", 2)
	view, err := m.move(moved, choice)
	west.check(err)
	if rows := view.DeploymentPlan.Offsets; len(rows) != 1 || *rows[0].Position != 4 || *rows[0].New != 2 {
		t.Errorf("the plan has %+v, want a move from 4 to 2", rows)
	}
	west.expect("e5 f6")

	choice.StartFrom = "earliest"
	_, err = m.move(moved, choice) // the choice is used up
	west.check(err)
	_, err = m.Jobs.Rollback(t.Context(), "job")
	m.refused(err, "other-cluster", "--move-to east")
	west.write("in", "g")
	west.expect("e5 f6 g7")

	points, err := m.Jobs.RestorePoints(t.Context(), "job")
	west.check(err)
	restore := jobmanager.RestoreRequest{At: strconv.FormatUint(points.Points[0].Checkpoint, 10)}
	_, err = m.Jobs.Restore(t.Context(), "job", restore)
	m.refused(err, "other-cluster", "--move-to east")
	restore.KeepCode = true
	_, err = m.Jobs.Restore(t.Context(), "job", restore)
	m.refused(err, "other-cluster", "--move-to west --start-from")
	restore.Move = offsetplan.Move{To: "west", StartFrom: "in/0=4"}
	_, err = m.Jobs.Restore(t.Context(), "job", restore)
	west.check(err)
	west.expect("e5 f6 g7 g5")

	restore.KeepCode, restore.Move = false, offsetplan.Move{To: "east"}
	_, err = m.Jobs.Restore(t.Context(), "job", restore)
	west.check(err)
	east.write("in", "x")
	east.expect("a1 b2 c3 d4 x5")
}

func TestANewAddressOrANewIngressNeedsNoMove(t *testing.T) {
	t.Parallel()
	east, west := newSite(t, "east", "in"), newSite(t, "west", "in")
	m := newMover(t, east)
	m.Deploy(m.at(east.address, "in"))
	east.write("in", "a")
	east.expect("a1")
	m.Deploy(m.at(functions.EmbeddedCluster, "in"))
	east.write("in", "b")
	east.expect("a1 b2")

	job := m.at(west.address, "in")
	job.Ingresses[0].ID = "other"
	m.Deploy(job)
	west.write("in", "c")
	west.expect("c3")
}

func TestAMoveCoversRenamedTopicsOfAPattern(t *testing.T) {
	t.Parallel()
	east, west := newSite(t, "east", "in"), newSite(t, "west", "east.in")
	m := newMover(t, east)
	m.Deploy(m.at(east.address, ".*in"))
	east.write("in", "ab")
	east.expect("a1 b2")
	west.write("east.in", "ab")

	moved, choice := m.at(west.address, ".*in"), offsetplan.Move{To: "west", StartFrom: "latest"}
	_, err := m.move(m.at(west.address, "east.in"), offsetplan.Move{})
	m.refused(err, "other-cluster", "ingress in has offsets of cluster east")
	_, err = m.move(moved, choice)
	m.refused(err, "cannot-move", "finds no partition in/0")
	_, err = m.move(m.at(west.address, "east.*"), choice)
	m.refused(err, "cannot-move", "finds no partition in/0")
	choice.RenameTopics = "*=east.*"
	_, err = m.move(m.at(west.address, "east.in"), choice)
	west.check(err)
	west.write("east.in", "c")
	west.expect("c3")

	east.write("in", "c")
	_, err = m.move(m.at(east.address, "in"), offsetplan.Move{To: "east", StartFrom: "latest", RenameTopics: "east.in=in"})
	east.check(err)
	east.write("in", "d")
	east.expect("a1 b2 d4")

	// The offsets that this returns to are those from before the move back.
	_, err = m.Jobs.Restore(t.Context(), "job", jobmanager.RestoreRequest{Move: offsetplan.Move{To: "west"}})
	west.check(err)
	west.write("east.in", "e")
	west.expect("c3 e4")
}

func TestOffsetsThatAVersionInheritsNeedAMoveToo(t *testing.T) {
	t.Parallel()
	east, west := newSite(t, "east", "in", "old"), newSite(t, "west", "in", "old")
	m := newMover(t, east)
	both := func(address string) *functions.Job {
		job := m.at(address, "in")
		in := &job.Ingresses[0]
		in.Topics = append(in.Topics, functions.IngressTopic{Topic: "old", Targets: in.Topics[0].Targets})
		return job
	}
	m.Deploy(both(east.address))
	east.write("old", "a")
	east.expect("a1")
	m.Deploy(m.at(east.address, "in"))
	east.write("in", "b")
	east.expect("a1 b2")
	west.write("old", "a")
	west.write("in", "b")
	choice := offsetplan.Move{To: "west", StartFrom: "latest"}
	_, err := m.move(m.at(west.address, "in"), choice)
	west.check(err)
	_, err = m.move(both(west.address), offsetplan.Move{})
	m.refused(err, "offsets-undecided", "topic old")

	renamed, choice := m.at(east.address, "in"), offsetplan.Move{To: "east", StartFrom: "latest"}
	renamed.Ingresses[0].ID = "in2"
	_, err = m.move(renamed, choice)
	m.refused(err, "cannot-move", "ingress in2 is new")
	renamed.Ingresses[0].KeepOffsetsOf = []string{"in"}
	_, err = m.move(renamed, offsetplan.Move{})
	m.refused(err, "other-cluster", "ingress in2 has offsets of cluster west")
	east.write("in", "x")
	_, err = m.move(renamed, choice)
	east.check(err)
	east.write("in", "c")
	east.expect("a1 b2 c3")
}

// The mirror has the marker of the pending outbox, but not its output.
func TestAFailoverPublishesPendingOutputDespiteAMirroredMarker(t *testing.T) {
	t.Parallel()
	east, west := newSite(t, "east", "in"), newSite(t, "west", "in")
	m := newMover(t, east)
	job := m.at(functions.EmbeddedCluster, "in")
	m.Deploy(job)
	east.write("in", "a")
	east.expect("a1")
	var stuck atomic.Bool
	east.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		east.KeepControl()
		stuck.Store(true)
		response := r.ResponseKind().(*kmsg.EndTxnResponse)
		response.ErrorCode = kerr.CoordinatorLoadInProgress.Code
		return response, nil, true
	})
	east.write("in", "b")
	m.await("a commit to fail", func(jobmanager.JobView) bool { return stuck.Load() })
	lanes, err := m.Jobs.Lanes(t.Context(), "job")
	east.check(err)
	checkpoints, err := m.Jobs.Checkpoints(t.Context(), "job")
	east.check(err)
	last := slices.MaxFunc(checkpoints, func(a, b jobmanager.CheckpointView) int { return int(a.Number) - int(b.Number) }).Number
	m.Crash()

	west.check(west.CreateTopic("weir-markers", 1, nil))
	west.check(west.client.ProduceSync(t.Context(), &kgo.Record{Topic: "weir-markers", Key: []byte(lanes[0].ID), Value: binary.BigEndian.AppendUint64(nil, last)}).FirstErr())
	west.write("in", "bc")
	west.commit("in", 1)
	m.embedded.Store(west)
	m.Start()
	m.Ready()
	m.await("the other cluster", func(v jobmanager.JobView) bool {
		return v.State == jobmanager.Failed && strings.Contains(v.Error, router.ErrOtherCluster.Error())
	})
	if at := west.committed("in"); at != 1 {
		t.Fatalf("the mirror's group offset is %d, want 1", at)
	}

	choice := offsetplan.Move{To: "west", StartFrom: "group"}
	_, err = m.move(job, choice)
	m.refused(err, "cannot-move", "--old-cluster-gone")
	choice.OldClusterGone = true
	_, err = m.move(job, choice)
	west.check(err)
	west.expect("b2 c3")
	m.Crash()
	m.Start()
	m.Ready()
	west.write("in", "d")
	west.expect("b2 c3 d4")
}

func TestAMoveHoldsTheCallsOfRecordsThatMayRepeat(t *testing.T) {
	t.Parallel()
	east, west := newSite(t, "east", "in"), newSite(t, "west", "in")
	m := newMover(t, east)
	paying := func(address string) *functions.Job {
		job := m.at(address, "in")
		job.Services = []functions.Service{{ID: "pay", Concurrency: 8, Timeout: time.Minute, Retry: functions.Retry{Attempts: 1}}}
		return job
	}
	m.Deploy(paying(east.address))
	east.write("in", "$")
	m.await("the payment", func(jobmanager.JobView) bool { return m.payments.Load() == 1 })
	west.write("in", "$")
	_, err := m.move(paying(west.address), offsetplan.Move{To: "west", StartFrom: "earliest"})
	west.check(err)
	m.await("a held call", func(jobmanager.JobView) bool {
		calls, err := m.Jobs.HeldCalls(t.Context(), "job", replayplan.CallFilter{}, 10)
		return err == nil && len(calls.Held) == 1
	})
	if n := m.payments.Load(); n != 1 {
		t.Errorf("got %d payments, want 1", n)
	}
}
