package jobmanager_test

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/internal/shared/sqlquery/engine"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/regroup"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == sqlquery.EngineCommand {
		os.Exit(engine.Main())
	}
	os.Exit(m.Run())
}

// fixture is the state of a job with every kind of stored data. Most of it comes from savepoints
// that earlier releases wrote on the clock of testing/synctest, so it needs that clock too.
type fixture struct {
	*runtimetest.Cluster
	t          *testing.T
	job        *functions.Job
	dictionary functions.Dictionary
	entries    []statestore.Entry
	letters    []checkpoint.LetterCount
}

func typeName(name string) functions.TypeName { return functions.TypeName{Namespace: "t", Name: name} }

func newFixture(t *testing.T) *fixture {
	time.Sleep(40 * time.Second) // some entries have expired by then
	f := &fixture{Cluster: runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t: t}
	f.ConfigureJobs = func(c *jobmanager.Config) { c.SQL = &jobmanager.SQLLimits{} }
	f.Modules["docs"] = runtimetest.Module{{Type: "t/docs", States: []string{"doc:json", "old:json", "tags:map[string]json"}}}
	f.Start()
	f.Ready()
	f.job = f.Job("job", "docs", 1)
	f.dictionary = f.dictionary.Extend(f.job)
	f.add("ann", 0, []byte("ann"), `{"$weir":"BigInt"}`)
	f.add("ann", 1, []byte("ann"), `1`)
	f.add("bob", 2, []byte("bob"), "\x01x")
	f.add("bob", 2|functions.MapEntries, functions.AppendMapEntry(nil, []byte("bob"), []byte("x")), `[2]`)
	for _, name := range []string{"v1-kinds", "v2-paged-map", "v1-windows", "v1-workflows", "v1-services", "v1-remote"} {
		f.include(name)
	}
	f.addLetter(3, "t/kinds", "ann")
	f.addLetter(12, "t/a", "k")
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// add adds an entry to the key group of owner.
func (f *fixture) add(owner string, id uint16, key []byte, value string) {
	group := functions.GroupOf(functions.Hash([]byte(owner)), f.job.KeyGroups)
	f.entries = append(f.entries, statestore.Entry{Group: group, State: id, Key: key, Value: []byte(value), Present: true})
}

// addLetter adds a ledger with a mark, and a letter in two parts.
func (f *fixture) addLetter(group functions.KeyGroup, function, key string) {
	ref := deadletter.Ref{Place: deadletter.Stored, Group: group}
	record := router.EgressRecord{Key: []byte(key), Value: []byte("bad"), Time: 1000}
	for h := range slices.Chunk([]string{
		deadletter.HeaderCause, "failed", deadletter.HeaderFunction, function, deadletter.HeaderKey, key, deadletter.HeaderRef, ref.String(),
	}, 2) {
		record.Ext = functions.AppendHeader(record.Ext, []byte(h[0]), []byte(h[1]))
	}
	letter := string(router.AppendEgress(nil, &record))
	count := checkpoint.LetterCount{Group: group, Stored: 1, Bytes: int64(len(letter))}
	ledger, err := json.Marshal(deadletter.Ledger{LetterCount: count, Next: 2})
	f.must(err)
	f.letters = append(f.letters, count)
	home := string(functions.CopyKeys(f.job.KeyGroups)[group])
	f.add(home, deadletter.State, []byte(deadletter.LedgerKey(group)), string(ledger))
	f.add(home, deadletter.State, []byte(deadletter.PartKey(ref, 0)), letter[:10])
	f.add(home, deadletter.State, []byte(deadletter.PartKey(ref, 1)), letter[10:])
	f.add(home, deadletter.State, []byte(deadletter.Ref{Place: deadletter.Topic, Group: group, Number: 1}.String()), "deleted")
}

// include adds the modules and the state of a savepoint, with new IDs.
func (f *fixture) include(name string) {
	files, err := filepath.Glob("../integration/testdata/savepoint-" + name + "/*")
	f.must(err)
	for _, file := range files {
		b, err := os.ReadFile(file)
		f.must(err)
		f.must(f.Storage.Create(f.t.Context(), "savepoints/"+name+"/"+filepath.Base(file), func(w io.Writer) error {
			_, err := w.Write(b)
			return err
		}))
	}
	s, err := checkpoint.ReadSavepoint(f.t.Context(), f.Storage, name)
	f.must(err)
	firstFunction, firstState := uint16(len(f.dictionary.Functions)), uint16(len(f.dictionary.States))
	f.job.Modules = append(f.job.Modules, s.Spec().Modules...)
	f.dictionary = f.dictionary.Extend(f.job)
	shift := func(id []byte, by uint16) { binary.LittleEndian.PutUint16(id, binary.LittleEndian.Uint16(id)+by) }
	for _, e := range f.read(s.Manifest()) {
		switch e.State {
		case functions.DelayedState:
			var d delayed.Entry
			f.must(d.Parse(e.Key, e.Value))
			d.Message.Sender += firstFunction
			d.Message.Target += firstFunction
			e.Key, e.Value = d.AppendKey(nil), d.AppendValue(nil)
		case functions.AnswersState:
			shift(e.Key, firstFunction)
		case mapindex.State:
			_, page, _ := functions.SplitMapEntry(e.Key)
			shift(page, firstState)
		default:
			e.State += firstState
		}
		f.entries = append(f.entries, e)
	}
}

// read returns the raw entries of a checkpoint, including expired ones.
func (f *fixture) read(m *checkpoint.Manifest) (entries []statestore.Entry) {
	state, err := checkpoint.OpenState(f.t.Context(), f.Storage, m, 0)
	f.must(err)
	defer state.Close()
	for group := range functions.KeyGroup(m.KeyGroups) {
		block, err := state.Group(f.t.Context(), group)
		f.must(err)
		if block == nil {
			continue
		}
		for e, err := range statestore.Entries(slices.Clone(block)) {
			f.must(err)
			entries = append(entries, e)
		}
	}
	return entries
}

// save writes the current entries as a savepoint.
func (f *fixture) save(name string) *statequery.Snapshot {
	ctx, base := f.t.Context(), checkpoint.FileRef{Name: "fixture/" + name}
	f.must(f.Storage.Create(ctx, base.Name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		for group := range functions.KeyGroup(f.job.KeyGroups) {
			block := statestore.NewBlockWriter(group, nil)
			for _, e := range f.entries {
				if e.Group == group {
					block.Add(&e)
				}
			}
			f.must(w.Section(checkpoint.KindBase, 0, group, "", block.Bytes()))
		}
		return w.Close(&base)
	}))
	m := &checkpoint.Manifest{Number: 7, KeyGroups: f.job.KeyGroups, Parallelism: 1, Bases: []checkpoint.FileRef{base}, Letters: f.letters, PagedMaps: true}
	s := &checkpoint.Savepoint{Name: name, Job: "job", UID: "fixture", Version: 1, Time: time.Now(), Versions: []functions.Job{*f.job}, Dictionary: f.dictionary}
	f.must(s.Begin(ctx, f.Storage))
	f.must(s.Write(ctx, f.Storage, m, nil))
	f.must(s.Complete(ctx, f.Storage))
	return &statequery.Snapshot{Pool: statequery.NewPool(f.Storage), Manifest: s.Manifest(), Dictionary: f.dictionary, Windows: jobspec.Windows(f.job)}
}

// regrouped converts a savepoint to another number of key groups.
func (f *fixture) regrouped(s *statequery.Snapshot, prefix string, groups int) (*statequery.Snapshot, error) {
	request := regroup.Request{Storage: f.Storage, From: s.Manifest, States: s.Dictionary.States, KeyGroups: groups, Prefix: prefix + "/"}
	result, err := request.Run(f.t.Context())
	if err != nil {
		return nil, err
	}
	converted := *s
	converted.Manifest = new(*s.Manifest)
	result.Apply(converted.Manifest)
	return &converted, nil
}

func (f *fixture) sql(savepoint, query string) json.RawMessage {
	result, err := f.Jobs.SQL(f.t.Context(), jobmanager.SQLTarget{At: savepoint}, jobmanager.SQLQuery{SQL: query})
	f.must(err)
	return result.Rows
}
