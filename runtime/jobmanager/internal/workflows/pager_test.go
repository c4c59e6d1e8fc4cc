package workflows

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/workflow"
)

func TestPagesListEachMatchingRunOnceNewestFirst(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var runs []statequery.Run
	var want []string
	for i := range 400 { // in the order of a listing, with equal times and equal keys
		r := statequery.Run{Workflow: functions.TypeName{Namespace: "shop", Name: fmt.Sprint(i % 2)}, Key: fmt.Appendf(nil, "\xff%03d", i/2)}
		r.Started, r.Status, r.Version = int64(1000-i/10), workflow.Status(random.IntN(6)), 1+random.Uint32N(2)
		if runs = append(runs, r); r.Version == 2 && r.Status != workflow.Completed && r.Status != workflow.Cancelled {
			want = append(want, r.Workflow.String()+string(r.Key))
		}
	}
	for _, limit := range []int{1, 7, len(want) - 1, len(want), 1000} {
		var got []string
		filter := Filter{Statuses: []string{"unfinished", "failed"}, Version: 2, Limit: limit}
		for more := true; more && len(got) <= len(want); more = filter.Cursor != "" {
			random.Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
			p, err := newPager(filter)
			if err != nil || p.add(runs) != nil || len(p.runs) > 2*limit {
				t.Fatalf("limit %d: the pager failed or holds more than two pages: %v", limit, err)
			}
			page := p.page()
			if len(page.Runs) == 0 || len(page.Runs) > limit || page.Total != int64(len(want)) {
				t.Fatalf("limit %d: got %d of %d runs, want a total of %d", limit, len(page.Runs), page.Total, len(want))
			}
			for _, r := range page.Runs {
				got = append(got, r.Workflow+r.Key)
			}
			filter.Cursor = page.Cursor
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d:\n got %q\nwant %q", limit, got, want)
		}
	}
}
