package jobmanager_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func (f *fixture) want(label string, result any, part string) {
	f.t.Helper()
	got, err := json.Marshal(result)
	f.must(err)
	if !strings.Contains(string(got), part) {
		f.t.Errorf("%s: got %s, want %s", label, got, part)
	}
}

// owned counts the entries of an address by kind.
func (f *fixture) owned(s *statequery.Snapshot, function, key string) map[string]int {
	kinds := map[string]int{}
	f.must(s.Owned(f.t.Context(), typeName(function), key, func(e *stored.Entry) error {
		kinds[e.Kind.Name]++
		return nil
	}))
	return kinds
}

// This test follows the recipe "A kind of stored data" in ARCHITECTURE.md.
func TestANewKindNeedsOnlyItsRegistration(t *testing.T) {
	defer func(before []*stored.Kind) { stored.Kinds = before }(stored.Kinds)
	kind := stored.Register(stored.Kind{
		Name: "test notes", ID: stored.FirstID, Owner: stored.SplitKey,
		Table:  sqlquery.Table{Name: "test_notes", Columns: []sqlquery.Column{{Name: "title", Type: sqlquery.Text}, {Name: "size", Type: sqlquery.Integer}}},
		Decode: func(e *stored.Entry, _ int64) ([]any, error) { return []any{string(e.Item), int64(len(e.Value))}, nil },
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		before := f.save("before")
		function, _ := f.dictionary.FunctionID(typeName("shelf"))
		for _, note := range [][2]string{{"ann", "x"}, {"ann", "y"}, {"bob", "z"}} {
			f.add(note[0], kind.ID, stored.Key(function, []byte(note[0]), []byte(note[1])), "hi")
		}
		after := f.save("after")

		counts, err := after.Count(t.Context())
		f.must(err)
		f.want("count", counts, `{"function":"weir/test_notes","keys":2,"values":3,"bytes":30}`)

		var values []statequery.ValueDiff
		diff, err := statequery.Diff(t.Context(), before, after, nil, func(v statequery.ValueDiff) bool {
			values = append(values, v)
			return true
		})
		f.must(err)
		f.want("summary", diff, `"state":"test notes","added":3,`)
		f.want("diff", values, `{"function":"t/shelf","key":"bob","state":"test notes[z]","after":{"size":2,"title":"z"}}`)

		f.want("SQL", f.sql("after", "SELECT * FROM test_notes WHERE key = 'ann'"), `[["t/shelf","ann","x",2],["t/shelf","ann","y",2]]`)

		for _, groups := range []int{2, 256} {
			converted, err := f.regrouped(after, fmt.Sprint(groups), groups)
			f.must(err)
			f.want("regrouped", f.owned(converted, "shelf", "ann"), `"test notes":2`)
		}
	})
}

func TestAnUnknownKindFailsEveryReaderOfAllKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newFixture(t), t.Context()
		f.add("ann", stored.FirstID, []byte("?"), "")
		s, errs := f.save("newer"), map[string]error{}
		_, errs["count"] = s.Count(ctx)
		_, errs["diff"] = statequery.Diff(ctx, s, s, nil, nil)
		_, errs["regroup"] = f.regrouped(s, "new", 4)
		errs["owned"] = s.Owned(ctx, typeName("docs"), "ann", func(*stored.Entry) error { return nil })
		for reader, err := range errs {
			if !errors.Is(err, checkpoint.ErrNewer) {
				t.Errorf("%s: %v", reader, err)
			}
		}
		f.want("a known state", f.sql("newer", `SELECT old FROM "t/docs" WHERE key = 'ann'`), "[[1]]")
	})
}

func TestOwnedReturnsEverythingOfOneAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		s := f.save("all")
		joined, err := f.regrouped(s, "joined", 1)
		f.must(err)
		for address, want := range map[[2]string]string{
			{"kinds", "ann"}:  `{"collection items":14,"collection roots":5,"dead letters":2,"delayed messages":4,"values":4}`,
			{"kinds", "0"}:    `{}`, // the key of a copy of shared state
			{"shelf", "ann"}:  `{"collection items":700,"collection roots":1,"map indexes":`,
			{"sum", "a"}:      `{"window panes":2,"window timers":3}`,
			{"flow", "child"}: `{"delayed messages":1,"workflow journals":1,"workflow runs":1}`,
			{"saga", "busy"}:  `{"answers":1,"held replies":1,"service calls":1,"values":1}`,
			{"*", "a/k"}:      `{"dead letters":2,"delayed messages":1,"values of remote functions":1}`,
		} {
			f.want(fmt.Sprint(address), f.owned(s, address[0], address[1]), want)
			f.want(fmt.Sprint(address, " in 1 group"), f.owned(joined, address[0], address[1]), want)
		}
	})
}

func TestANewKindKeepsAddressesAndUnusualValuesApart(t *testing.T) {
	defer func(before []*stored.Kind) { stored.Kinds = before }(stored.Kinds)
	kind := stored.Register(stored.Kind{
		Name: "limits", ID: stored.FirstID, Owner: stored.SplitKey,
		Table:  sqlquery.Table{Name: "limits", Columns: []sqlquery.Column{{Name: "name", Type: sqlquery.Text}, {Name: "most", Type: sqlquery.Any}}},
		Decode: func(e *stored.Entry, _ int64) ([]any, error) { return []any{string(e.Item), math.Inf(1)}, nil },
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		before := f.save("before")
		for _, name := range []string{"shelf", "docs"} {
			function, _ := f.dictionary.FunctionID(typeName(name))
			f.add("ann", kind.ID, stored.Key(function, []byte("ann"), []byte("\xfe")), "v")
		}
		after := f.save("after")
		counts, err := after.Count(t.Context())
		f.must(err)
		f.want("count", counts, `{"function":"weir/limits","keys":2,`)
		var last statequery.ValueDiff
		_, err = statequery.Diff(t.Context(), before, after, nil, func(v statequery.ValueDiff) bool {
			last = v
			return true
		})
		f.must(err)
		f.want("diff", last, `"state":"limits[\"\\xfe\"]","after":{"most":"+Inf","name":"\"\\xfe\""}`)
	})
}
