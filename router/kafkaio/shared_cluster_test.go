package kafkaio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

func TestPrefixNamesTheMarkerTopic(t *testing.T) {
	for _, library := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
			e, box := startEgress(t, EgressConfig{Dial: dial, Prefix: "blue-", Library: library}), outboxOf("out", 1, 1)
			l := startLane(t, e, "lane")
			cookie, pending := l.Cookie(), []router.Pending{{Number: 1, Outbox: box}}
			publishMany(t, l, 1, box)
			must(t, openLane(t, e, "lane").Recover(t.Context(), true, 1, cookie, pending))
			if c.TopicInfo("weir-markers") != nil || c.TopicInfo("blue-weir-markers") == nil {
				t.Error("the marker topic does not have the prefix")
			}
			other := startEgress(t, EgressConfig{Dial: dial, Prefix: "red-"})
			if err := openLane(t, other, "lane").Recover(t.Context(), true, 1, cookie, pending); !errors.Is(err, router.ErrMarker) || other.Adopt(l) {
				t.Errorf("a lane continued under another prefix: %v", err)
			}
			wantCommitted(t, dial, "out", 1)
		})
	}
}

func TestPrefixDoesNotExposeOwnTopicsToPatterns(t *testing.T) {
	r, err := compileRules([]functions.IngressTopic{{Pattern: "blue-.*"}}, nil)
	must(t, err)
	for name, want := range map[string]int{"blue-in": 0, "blue-weir-markers": -1, "blue-weir-default-jobmanager": -1} {
		if got := r.match(name); got != want {
			t.Errorf("%s matches rule %d, want %d", name, got, want)
		}
	}
}

func TestDeadLettersNeedNoTransactionRights(t *testing.T) {
	for name, denial := range map[string]kfake.Fault{
		"MarkerTopic":     {Topic: markerTopic, Err: kerr.TopicAuthorizationFailed, Count: -1},
		"TransactionalID": {TxnID: "lane", Err: kerr.TransactionalIDAuthorizationFailed, Count: -1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "letters"))
				denied, box := c.Fault(denial), outboxOf("letters", 1, 1)
				reader, writer := startEgress(t, EgressConfig{Dial: dial, DeadLettersOnly: true}), startEgress(t, EgressConfig{Dial: dial})
				l := startLane(t, reader, "lane")
				l.Prepare(t.Context(), 1, box)
				publishMany(t, l, 1, box)
				must(t, openLane(t, reader, "lane").Recover(t.Context(), true, 2, l.Cookie(), []router.Pending{{Number: 2, Outbox: box}}))
				wantCommitted(t, dial, "letters", 2)

				strict := openLane(t, writer, "lane")
				if err := strict.Recover(t.Context(), true, 2, l.Cookie(), nil); !errors.Is(err, router.ErrAuth) || writer.Adopt(l) {
					t.Errorf("exactly-once output without transactions: %v", err)
				}
				denied.Remove()
				must(t, strict.Recover(t.Context(), true, 2, l.Cookie(), nil))
				c.Fault(denial)
				if err := openLane(t, reader, "lane").Recover(t.Context(), true, 2, strict.Cookie(), nil); !errors.Is(err, router.ErrAuth) {
					t.Errorf("a lane that has a marker fell back: %v", err)
				}
			})
		})
	}
}

func TestAnyTopicAcceptsExistingTopicsExceptOwnOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "invoices", "checkpoints", "red-weir-markers", "weir-a-jobmanager", "__internal", "secret"))
		refusing(c, kmsg.Metadata, "secret", kerr.TopicAuthorizationFailed)
		e := startEgress(t, EgressConfig{Dial: dial, Topics: []EgressTopic{{Name: "sink"}}, AnyTopic: true, AnyCompression: "lz4", Except: []string{"checkpoints"}})
		l := startLane(t, e, "lane")
		check := func(topic string) error { return e.Check(&router.EgressRecord{Topic: []byte(topic)}) }
		for topic, want := range map[string]string{
			"sink": "does not exist", "later": "does not exist", "a b": "not a valid", "secret": "ACLs", "checkpoints": "reserved",
			markerTopic: "reserved", "red-weir-markers": "reserved", "weir-a-jobmanager": "reserved", "__internal": "reserved",
		} {
			if err := check(topic); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", topic, err, want)
			}
		}
		must(t, c.CreateTopic("later", 1, nil))
		time.Sleep(lookInterval)
		box := outboxOf("invoices", 2, 100)
		must(t, check("later"), check("invoices"), l.Publish(t.Context(), 1, box), sendAll(t, e, box))
		wantCommitted(t, dial, "invoices", 4)
	})
}

func TestAnyTopicWaitsOnceDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		e, began := startEgress(t, EgressConfig{Dial: down, AnyTopic: true}), time.Now()
		for n := range 100 {
			must(t, e.Check(&router.EgressRecord{Topic: fmt.Append(nil, n)}))
		}
		if took := time.Since(began); took > probeTimeout {
			t.Errorf("the checks took %v", took)
		}
	})
}

func TestAnyTopicRecoversOnTheEmbeddedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		cfg, box := EgressConfig{Dial: dial, AnyTopic: true, Embedded: true}, outboxOf("out", 1, 1)
		first := startLane(t, startEgress(t, cfg), "lane")
		publishMany(t, first, 1, box)
		second := openLane(t, startEgress(t, cfg), "lane")
		must(t, second.Recover(t.Context(), true, 1, first.Cookie(), nil))
		must(t, openLane(t, startEgress(t, cfg), "lane").Recover(t.Context(), true, 2, second.Cookie(), []router.Pending{{Number: 2, Outbox: box}}))
		wantCommitted(t, dial, "out", 2)
	})
}

func TestCompactedTopicRequiresAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		e := startEgress(t, EgressConfig{Dial: dial, AnyTopic: true})
		for policy, want := range map[string]error{"compact": router.ErrNoKey, "compact,delete": router.ErrNoKey, "delete": nil} {
			name := strings.ReplaceAll(policy, ",", "-")
			must(t, c.CreateTopic(name, 1, map[string]string{"cleanup.policy": policy}))
			if err := e.Check(&router.EgressRecord{Topic: []byte(name)}); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", policy, err, want)
			}
			must(t, e.Check(&router.EgressRecord{Topic: []byte(name), Key: []byte{}}))
		}
	})
}

func TestThrottleIsReportedAndWaitedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const throttle = 2 * kconn.RequestTimeout
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		var log bytes.Buffer
		e := startEgress(t, EgressConfig{Dial: dial, Log: slog.New(slog.NewTextHandler(&log, nil))})
		c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.ProduceResponse)
			resp.ThrottleMillis = int32(throttle.Milliseconds())
			return resp, nil, true
		})
		before, began := kconn.ThrottleTime(), time.Now()
		must(t, sendAll(t, e, outboxOf("out", 1, 1)))
		if took, counted := time.Since(began), kconn.ThrottleTime()-before; took < throttle || counted != throttle {
			t.Errorf("waited %v and counted %v, want %v", took, counted, throttle)
		}
		if !strings.Contains(e.Delay(), "throttling") || !strings.Contains(log.String(), "throttling") || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("delay %q, log:\n%s", e.Delay(), &log)
		}
	})
}

func TestDelayNamesTheErrorThatIsRetried(t *testing.T) {
	testDelay(t, false, "out[0]: NOT_ENOUGH_REPLICAS")
	testDelay(t, true, "topic out")
}

func testDelay(t *testing.T, library bool, want string) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		e, box := startEgress(t, EgressConfig{Dial: dial, Library: library}), outboxOf("out", 1, 1)
		l := startLane(t, e, "lane")
		for _, write := range []func() error{
			func() error { return l.Publish(t.Context(), 1, box) },
			func() error { return sendAll(t, e, box) },
		} {
			fault, during := refusing(c, kmsg.Produce, "out", kerr.NotEnoughReplicas), make(chan string, 1)
			time.AfterFunc(10*time.Second, func() { during <- e.Delay(); fault.Remove() })
			must(t, write())
			if got := <-during; !strings.Contains(got, want) || e.Delay() != "" {
				t.Errorf("delay is %q during the failure and %q after it", got, e.Delay())
			}
		}
	})
}
