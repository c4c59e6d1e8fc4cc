//go:build e2e

package trouble

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestJobSurvivesAStaleGroupOffsetAndADeletedPatternTopic(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	broker := startBroker(t, t.TempDir())
	c := client(t, broker)
	check(errors.Join(c.Create(t.Context(), "clicks", 1, nil), c.Create(t.Context(), "clicks-2", 1, nil)))
	for _, value := range []string{"100", "20", "3"} {
		produce(t, c, "ann", value)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker.Address()))
	check(err)
	defer cl.Close()
	admin := kadm.NewClient(cl)
	offset := func(at int64) kadm.Offsets {
		return kadm.Offsets{"clicks": {0: {Topic: "clicks", At: at, LeaderEpoch: -1}}}
	}
	check(admin.CommitAllOffsets(t.Context(), "counter", offset(1)))
	deleted, err := admin.DeleteRecords(t.Context(), offset(2))
	check(errors.Join(err, deleted.Error()))

	server, l := startServer(t)
	document := strings.NewReplacer("earliest", "group-offsets", "topic: clicks", "pattern: 'clicks.*'", "], create: 2", "]").
		Replace(fmt.Sprintf(counter, "", "embedded", "", "embedded", ""))
	check(server.Deploy(t.Context(), job(t, document), "counter"))
	if got := first(t, c, "counts"); got != "3" {
		t.Fatalf("the first count is %q, want 3", got)
	}

	drop(t, broker, "clicks")
	until(t, l, "was deleted", "topic=clicks")
	check(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "clicks-2", Key: []byte("ann"), Value: []byte("4")}).FirstErr())
	if got := nth(t, c, "counts", 2); got != "7" {
		t.Fatalf("the second count is %q, want 7", got)
	}
	events, err := server.Command(t.Context(), "", "events", "counter")
	if err != nil || !strings.Contains(events, "topic-deleted") {
		t.Errorf("no topic-deleted event in %q: %v", events, err)
	}
}
