//go:build e2e

package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/routertest"
)

// generations are the brokers that everything must work with.
var generations = []struct {
	version string
	port    int
}{{kafkabroker.Version, 23192}, {kafkabroker.Older, 23202}}

func broker(t *testing.T, version string, port int, settings ...string) *kafkabroker.Broker {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	b, err := kafkabroker.Start(t.Context(), kafkabroker.Config{
		Version: version, Dir: t.TempDir(), Port: port, Cache: filepath.Join(cache, "weir-kafka"), Username: "weir", Password: "right", Settings: settings,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Kill(); err != nil {
			t.Error(err)
		}
	})
	return b
}

func TestContractsHoldOnApacheKafka(t *testing.T) {
	for _, g := range generations {
		t.Run(g.version, func(t *testing.T) {
			t.Parallel() // each waits for its own broker most of the time
			b := broker(t, g.version, g.port)
			k := newKafka(t, b.Address())
			var beside sync.WaitGroup
			defer beside.Wait()
			beside.Go(func() {
				t.Run(byLibrary, func(t *testing.T) {
					k := newKafka(t, b.Address())
					t.Run("Times", func(t *testing.T) { wrongTimes(t, k) })
					t.Run("Ingress", func(t *testing.T) { routertest.TestIngress(t, k, k.ingress) })
					t.Run("Egress", func(t *testing.T) { routertest.TestEgress(t, k, k.egress(false)) })
				})
			})
			t.Run("PartitionsAdded", func(t *testing.T) { partitionsAdded(t, k) })
			t.Run("Times", func(t *testing.T) { wrongTimes(t, k) })
			t.Run("Credentials", func(t *testing.T) { credentials(t, b, k) })
			t.Run("Ingress", func(t *testing.T) { routertest.TestIngress(t, k, k.ingress) })
			t.Run("Egress", func(t *testing.T) { routertest.TestEgress(t, k, k.egress(false)) })
			t.Run("Switching", func(t *testing.T) { switchAcrossCrashes(t, k) })
		})
	}
}

// wrongTimes writes records from a clock that is 3 hours fast or slow, or jumps within a batch.
// Brokers reject all of those timestamps.
func wrongTimes(t *testing.T, k *kafka) {
	for name, hours := range map[string][]int{"ahead": {3}, "behind": {-3}, "apart": {-3, 0, 3, -1}} {
		for _, codec := range []string{"none", "lz4"} {
			topic := fmt.Sprint(name, "-", codec, "-", k.library)
			t.Run(topic, func(t *testing.T) {
				if _, err := k.adm.CreateTopic(t.Context(), 1, -1, map[string]*string{"message.timestamp.before.max.ms": kadm.StringPtr("60000")}, topic); err != nil {
					t.Fatal(err)
				}
				e := sending(t, k, kafkaio.EgressTopic{Name: topic, Compression: codec})
				var box []byte
				var want []string
				for n, h := range hours {
					value := strings.Repeat(strconv.Itoa(n), 100) // is compressed
					want = append(want, value)
					box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte(topic), Value: []byte(value), Time: time.Now().Add(time.Duration(h) * time.Hour).UnixMilli()})
				}
				within(t, "write", func(ctx context.Context) error {
					l, err := e.Lane(topic)
					if err != nil {
						return err
					}
					defer l.Close()
					if err := errors.Join(l.Recover(ctx, false, 0, nil, nil), l.Publish(ctx, 1, [][]byte{box})); err != nil {
						return err
					}
					sent := make(chan error, 1)
					e.Send(box, func(err error) { sent <- err })
					return <-sent
				})
				var got []string
				for _, r := range k.Read(t, topic) {
					got = append(got, string(r.Value))
				}
				if want = append(want, want...); !slices.Equal(got, want) {
					t.Errorf("records %q, want %q", got, want)
				}
			})
		}
	}
}

// credentials tries right and wrong ones, by reference, with both mechanisms.
func credentials(t *testing.T, b *kafkabroker.Broker, k *kafka) {
	k.Create(t, "guarded", 1)
	secrets := func(ref string) (string, error) {
		return map[string]string{"${env:USER}": "weir", "${env:PASS}": "right", "${env:OTHER}": "hush"}[ref], nil
	}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-512"} {
		right := functions.Cluster{Address: b.SASLAddress(), SASL: &functions.SASL{Mechanism: mechanism, Username: "${env:USER}", Password: "${env:PASS}"}}
		wrong := functions.Cluster{Address: b.SASLAddress(), SASL: &functions.SASL{Mechanism: mechanism, Username: "${env:USER}", Password: "${env:OTHER}"}}
		t.Run(mechanism, func(t *testing.T) {
			for name, cluster := range map[string]functions.Cluster{"right": right, "wrong": wrong} {
				in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{
					Tasks: 1, Secrets: secrets, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Ingress: functions.Ingress{ID: "in", Cluster: cluster, Topics: []functions.IngressTopic{{Topic: "guarded"}}},
				})
				if err != nil {
					t.Fatal(err)
				}
				checkCredentials(t, name, in)
				e, err := kafkaio.OpenEgress(kafkaio.EgressConfig{Cluster: cluster, Secrets: secrets, Topics: []kafkaio.EgressTopic{{Name: "guarded"}}})
				if err != nil {
					t.Fatal(err)
				}
				checkLane(t, name, e)
			}
		})
	}
}

// partitionsAdded checks that a running ingress reads new partitions from their beginning.
func partitionsAdded(t *testing.T, k *kafka) {
	k.Create(t, "grows", 1)
	k.Write(t, "grows", routertest.Record{Value: []byte("0")})
	in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{
		Tasks: 1, Ingress: functions.Ingress{ID: "in", Cluster: k.cluster(), Start: functions.Start{Type: "latest"}, Topics: []functions.IngressTopic{{Topic: "grows"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	cancel, done := run(t, in)
	until(t, "settle", func(context.Context) bool {
		_, settled := in.Positions()
		return settled
	})
	k.Grow(t, "grows", 3)
	k.Write(t, "grows", routertest.Record{Partition: 1, Value: []byte("1")}, routertest.Record{Partition: 2, Value: []byte("2")})
	drain(t, in, done, 2)
	if p, _ := in.Positions(); len(p) != 3 {
		t.Errorf("positions %v, want 3", p)
	}
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
