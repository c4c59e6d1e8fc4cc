package statesql_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/internal/shared/sqlquery/engine"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == sqlquery.EngineCommand {
		os.Exit(engine.Main())
	}
	os.Exit(m.Run())
}

type world struct {
	*runtimetest.Cluster
	t      *testing.T
	target jobmanager.SQLTarget
}

func start(t *testing.T, versions ...runtimetest.Module) *world {
	w := &world{runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t, jobmanager.SQLTarget{Job: "job"}}
	for i, module := range versions {
		w.Modules[fmt.Sprint("v", i+1)] = module
	}
	w.ConfigureJobs = func(c *jobmanager.Config) { c.SQL = &jobmanager.SQLLimits{} }
	w.Start()
	w.Ready()
	return w
}

func (w *world) check(_ any, err error) {
	if w.t.Helper(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) want(query, rows string) jobmanager.SQLResult {
	w.t.Helper()
	result, err := w.Jobs.SQL(w.t.Context(), w.target, jobmanager.SQLQuery{SQL: query})
	if err != nil || string(result.Rows) != rows {
		w.t.Errorf("%s: %v\n got %s\nwant %s", query, err, result.Rows, rows)
	}
	return result
}

// open copies a golden savepoint into the storage, and makes it the target.
func (w *world) open(name string) {
	files, err := filepath.Glob("../../../integration/testdata/savepoint-" + name + "/*")
	w.check(nil, err)
	for _, file := range files {
		b, err := os.ReadFile(file)
		w.check(nil, errors.Join(err, w.Storage.Create(w.t.Context(), "savepoints/"+name+"/"+filepath.Base(file), func(to io.Writer) error {
			_, err := to.Write(b)
			return err
		})))
	}
	w.target = jobmanager.SQLTarget{At: name}
}

// The savepoints were written on the fake clock, by jobs that do not exist here.
func TestSavepointsOfEarlierReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.open("v1-services")
		w.want("SELECT * FROM service_calls WHERE key = 'busy'",
			`[["t/saga","busy","pay","POST","/busy","done","W52NW3OUTFSP5XUOE7LUKTA26T",1,"status 429","2000-01-01 00:03:00.001"]]`)
		w.want("SELECT * FROM held_replies", `[["t/saga","busy","t",1,"2000-01-31 00:00:00.001",null]]`)
		w.want("SELECT * FROM timers", "[]")
		w.open("v1-windows")
		w.want("SELECT key, window_start, window_end, accumulator FROM windows WHERE key = 'a'",
			`[["a","1970-01-01 00:00:00.010","1970-01-01 00:00:00.020",1],["a","1970-01-01 00:00:00.020","1970-01-01 00:00:00.030",2]]`)
		w.want("SELECT * FROM timers", "[]")
		w.open("v1-remote")
		w.want(`SELECT * FROM "t/a" WHERE key = 'k'`, `[["k",2,1,1]]`)
		w.want(`SELECT * FROM "t/a"`, `[["k",2,1,1]]`) // the columns now come from the cache
		w.want("SELECT function, key, target_function, substr(value, -5) FROM timers WHERE key = 'k'", `[["t/a","k","t/a","timer"]]`)
		w.open("v2-paged-map")
		w.want(`SELECT key, count(*), max(map_key) FROM "t/shelf" JOIN "t/shelf.first" USING (key)`, `[["ann",700,"01398"]]`)

		w.open("v1-kinds")
		time.Sleep(35 * time.Second)
		w.want(`SELECT * FROM "t/kinds" WHERE key = 'bob'`, `[["bob",4,"2",10,1,4]]`)
		w.want(`SELECT key, group_concat(map_key ORDER BY map_key) FROM "t/kinds.map" WHERE key < 'c' GROUP BY key`, `[["ann","1,2,3"],["bob","1,2,3"]]`)
		w.want(`SELECT position, value FROM "t/kinds.list" WHERE key = 'eve'`, `[[0,"1"],[1,"2"],[2,"3"]]`)
		w.want(`SELECT * FROM "weir/broadcast.all" ORDER BY 1`, `[["1","on"],["2","on"],["3","on"]]`)
		w.want(`SELECT count(DISTINCT key_group), count(*) FROM "weir/operator.shared"`, `[[4,16]]`)
		w.want("SELECT token, target_key FROM timers WHERE key = 'ann' AND due = datetime('2000-01-01', '+42 seconds') ORDER BY 1",
			`[[null,"bob"],["canceled3","ann"],["replaced","ann"],["timer3","ann"]]`)
		time.Sleep(5 * time.Second) // what round 2 wrote expires
		w.want(`SELECT first, map_key, position, l.value FROM "t/kinds" JOIN "t/kinds.freshMap" USING (key) JOIN "t/kinds.freshList" l USING (key)
			WHERE key = 'kim'`, `[[null,"3",0,"3"]]`)
		if r := w.want("SELECT * FROM dead_letters", "[]"); len(r.Warnings) != 1 {
			t.Errorf("a table without the letters in Kafka has the warnings %q", r.Warnings)
		}
	})
}

func counter(c *runtimetest.Call) error {
	c.SetInt(0, c.Int(0)+1)
	return nil
}

func TestNamesAndStoredLetters(t *testing.T) {
	w := start(t, runtimetest.Module{{Type: "t/f", States: []string{"key:string", "n:json", "N:proto", "order:string"}, Run: func(c *runtimetest.Call) error {
		if string(c.Value) == "fail" {
			return errors.New("refused")
		}
		for i, value := range []string{"own", "2.5", "1", ""} {
			c.Set(i, []byte(value))
		}
		c.Send("t/f", "next", []byte("fail"))
		return nil
	}}})
	job := w.Job("job", "v1", 1)
	job.Egresses = nil
	w.Deploy(job)
	w.want(`SELECT count(*) FROM "t/f"`, "[[0]]")
	w.Call("t/f", "42", "")
	for _, where := range []string{"true", "key = 42", "key IN (42, 'absent', '')"} {
		r := w.want(`SELECT * FROM "t/f" WHERE `+where, `[["42","own",2.5,{"base64":"MQ=="},""]]`)
		if got := strings.Join(r.Columns, " "); got != "key key_1 n_2 N_1 order" {
			t.Errorf("columns: %s", got)
		}
	}
	w.check(w.Jobs.Stop(t.Context(), "job"))
	w.want("SELECT function, key, value, cause LIKE '%refused%' FROM dead_letters", `[["t/f","next","fail",1]]`)
}

func TestValuesOfManyKeysStayInTheirRows(t *testing.T) {
	w := start(t, runtimetest.Module{{Type: "t/f", States: []string{"a:string", "b:string"}, Run: func(c *runtimetest.Call) error {
		if c.Key != "all" {
			c.Set(int(c.Value[0]), []byte(c.Key))
			return nil
		}
		for i := range 500 {
			c.Send("t/f", fmt.Sprint(i%300), []byte{byte(i / 300)})
		}
		return nil
	}}})
	w.Deploy(w.Job("job", "v1", 1))
	w.Call("t/f", "all", "")
	w.Call("t/f", "299", "\x00") // it is queued after the others
	w.want(`SELECT count(*), sum(a = key), sum(b = key), count(b) FROM "t/f"`, "[[300,300,200,200]]")
}

func TestMigrationAndSavepoint(t *testing.T) {
	w := start(t, runtimetest.Module{{Type: "t/f", States: []string{"old:int64"}, Run: counter}},
		runtimetest.Module{{Type: "t/f", States: []string{"new:int64", "old:int64"}, Moves: []string{"old"}, Run: counter}})
	w.Deploy(w.Job("job", "v1", 2))
	w.Call("t/f", "a", "")
	w.check(w.Jobs.CreateSavepoint(t.Context(), "job", "before"))
	w.Deploy(w.Job("job", "v2", 2))
	w.Call("t/f", "b", "")
	if r := w.want(`SELECT sum(new) FROM "t/f"`, "[[1]]"); !strings.Contains(fmt.Sprint(r.Warnings), `column "old"`) {
		t.Errorf("warnings: %q", r.Warnings)
	}
	w.target.At = "before"
	w.want(`SELECT * FROM "t/f"`, `[["a",1]]`)
}

// A lookup may ask a task while a scan reads files. Meanwhile, checkpoints are committed and compacted.
func TestQueryOfBusyJobSeesOneCheckpoint(t *testing.T) {
	w := start(t, runtimetest.Module{{Type: "t/f", States: []string{"n:int64"}, Run: counter}})
	w.Deploy(w.Job("job", "v1", 2))
	w.Call("t/f", "hot", "")
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ctx.Err() == nil {
			w.Call("t/f", "hot", "")
		}
	})
	const lookup, scan = `(SELECT n FROM "t/f" WHERE key = 'hot')`, `(SELECT n FROM "t/f" WHERE key LIKE 'hot')`
	for i := 1; i <= 8; i++ {
		w.Call("t/f", "own", "")
		w.want(`SELECT n FROM "t/f" WHERE key = 'own'`, fmt.Sprintf("[[%d]]", i))
		w.Call("t/f", fmt.Sprint(i), "")
		w.want(`SELECT count(*) - 2 FROM "t/f"`, fmt.Sprintf("[[%d]]", i))
		w.want("SELECT "+lookup+" - "+scan, "[[0]]")
		w.want("SELECT "+scan+" - "+lookup, "[[0]]")
	}
}

func TestLookupInCollectionsReadsNoFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, runtimetest.Module{{Type: "t/f", States: []string{"m:map[string]string", "n:int64", "l:list[string]"}, Run: func(c *runtimetest.Call) error {
			from := int(c.Int(0)) * 100
			for i := range 100 {
				c.SetEntry(0, fmt.Sprintf("%05d", from-1-i), nil)
			}
			for i := range 2000 { // enough for an index with pages
				c.SetEntry(0, fmt.Sprintf("%05d", from+i), c.Value)
			}
			if c.Key == "ann" {
				c.SetEntry(1, "", c.Value)
				c.SetInt(0, c.Int(0)+1)
			}
			return nil
		}}})
		w.Stop()
		w.Inline = -1 // so that all state is in data files
		w.Start()
		w.Ready()
		job := w.Job("job", "v1", 1)
		job.Restart.Delay = time.Second
		w.Deploy(job)
		w.Call("t/f", "ann", "old")
		w.Call("t/f", "bob", "old")
		writable := make(chan struct{})
		w.Fault(func(step, name string) error {
			switch {
			case !strings.Contains(name, "/data/"):
			case step == "open":
				return syscall.EIO
			case step == "write":
				<-writable
			}
			return nil
		})
		const entries = `SELECT count(*), min(map_key), group_concat(DISTINCT value) FROM "t/f.m" WHERE key = 'ann'`
		committed := func() {
			w.want(`SELECT * FROM "t/f" WHERE key IN ('ann', 'bob', 'absent')`, `[["ann",1],["bob",null]]`)
			w.want(`SELECT * FROM "t/f.l" WHERE key = 'ann'`, `[["ann",0,"old"]]`)
			w.want(entries, `[[2000,"00000","old"]]`)
		}
		committed()
		var writer sync.WaitGroup
		writer.Go(func() { w.Call("t/f", "ann", "new") })
		time.Sleep(100 * time.Millisecond) // the change is sealed, but cannot be committed
		committed()
		w.Fault(nil)
		close(writable)
		writer.Wait()
		w.want(entries, `[[2000,"00100","new"]]`)
		w.Call("t/f", "large", strings.Repeat("x", 1000)) // more than a task returns
		w.want(`SELECT count(*) FROM "t/f" JOIN "t/f.m" USING (key) WHERE key = 'large'`, "[[2000]]")
	})
}
