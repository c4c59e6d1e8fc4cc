//go:build upgrade

package maintenance

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/internal/testenv/sse"
)

// entries has no primary key, so a duplicated row stays visible.
const tables = `CREATE TABLE entries (key text, round int); CREATE TABLE totals (key text PRIMARY KEY, total int)`

// ledger is the workload of testdata/waiting.
type ledger struct {
	*tenant
	database      *postgresserver.Server
	subscriptions []*subscription
	rounds        int
	want          []string // Kafka output
}

func TestRollingUpgradeKeepsWorkflowsRowsAndSubscriptions(t *testing.T) {
	testRollouts(t, func(c *cluster) rollout {
		l := &ledger{database: must(postgresserver.Start(c.Context()))}
		c.Cleanup(func() { c.check(l.database.Stop()) })
		must(l.database.Query(c.Context(), tables))
		l.tenant = deployTenant(c, "testdata/waiting", *release+"/waiting.wasm", l.database.URL())
		for n, key := range keys {
			p := c.taskManagers[n%len(c.taskManagers)]
			l.submit(p, "parent/"+key, "")
			l.subscriptions = append(l.subscriptions, &subscription{tenant: l.tenant, url: p.DataPlane + "/n/ads/in/ads/ledger/" + key + "/total"})
		}
		return rollout{l.tenant, l}
	})
}

// during replaces a process while committed rows wait for a lock on their table.
func (l *ledger) during(replace func()) {
	conn := must(pgconn.Connect(l.Context(), l.database.URL()))
	defer conn.Close(l.Context())
	must(conn.Exec(l.Context(), "BEGIN; LOCK entries IN SHARE MODE").ReadAll())
	l.send()
	l.awaitRows("SELECT DISTINCT relation::regclass FROM pg_locks WHERE relation IS NOT NULL AND NOT granted", []string{"entries"})
	replace()
}

func (l *ledger) send() {
	for _, key := range keys {
		l.produce(key, l.rounds, time.Now())
		l.want = append(l.want, fmt.Sprint(key, " booked ", l.rounds), fmt.Sprint(key, " ticket ", l.rounds+1))
	}
	l.rounds++
}

func (l *ledger) round() {
	l.send()
	l.awaitOutput(l.want...)
	l.awaitTables()
	for _, s := range l.subscriptions {
		l.await(func() error { return s.readUpTo(100 * l.rounds) })
	}
}

func (l *ledger) awaitTables() {
	var entries, totals []string
	for _, key := range keys {
		totals = append(totals, fmt.Sprint(key, "|", 100*l.rounds))
		for n := range l.rounds {
			entries = append(entries, fmt.Sprint(key, "|", n))
		}
	}
	l.awaitRows("SELECT * FROM entries ORDER BY 1, 2", entries)
	l.awaitRows("SELECT * FROM totals ORDER BY 1", totals)
}

func (l *ledger) awaitRows(query string, want []string) {
	l.await(func() error {
		if got := must(l.database.Query(l.Context(), query)); !slices.Equal(got, want) {
			return fmt.Errorf("%s: missing %q, unexpected %q", query, without(want, got), without(got, want))
		}
		return nil
	})
}

func (l *ledger) complete() {
	result := " collected"
	for n := range l.rounds {
		result += fmt.Sprintf(" %d:%d", n, n+1)
	}
	for _, key := range keys {
		l.submit(l.taskManagers[0], "collect/"+key+"/signal.round", "-1")
		l.want = append(l.want, key+result)
	}
	l.finish(l.want...)
	l.awaitTables()
}

// subscription follows a total. Like a browser, it reconnects only after its stream ends.
type subscription struct {
	*tenant
	url, lastID string
	stream      *sse.Stream
	total       int
}

// readUpTo returns an error if the stream ends before it shows want.
func (s *subscription) readUpTo(want int) (err error) {
	if s.stream == nil {
		s.stream, err = sse.Open(s.Context(), http.DefaultClient, s.url, "Authorization", "Bearer "+s.invoker, "Last-Event-ID", s.lastID)
		if err != nil {
			return err
		}
	}
	stream := s.stream
	silence := time.AfterFunc(waitLimit, func() { stream.Close() })
	defer silence.Stop()
	for s.total < want {
		event, err := stream.Value()
		if err != nil {
			if !silence.Stop() {
				s.Fatalf("%s stayed open at %d, want %d", s.url, s.total, want)
			}
			stream.Close()
			s.stream = nil
			return err
		}
		total := must(strconv.Atoi(event.Data))
		if total < s.total || total > want {
			s.Fatalf("%s: got %d after %d, want at most %d", s.url, total, s.total, want)
		}
		s.total, s.lastID = total, event.ID
	}
	return nil
}
