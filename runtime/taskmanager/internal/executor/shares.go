package executor

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
)

// Shares applies the rule of package share to a task's requests. A request can fill the stores of
// other tasks, so each checkpoint collects the users to refuse, and its commit distributes them.
type Shares struct {
	task      *effects.Task
	committed atomic.Pointer[share.Excess]
}

func (s *Shares) stores() [3]share.Usage {
	// A quota cannot be exceeded, so its last quarter is the reserve.
	used, limit := s.task.Account.State()
	responses := share.Usage{Kind: share.Responses, Limit: limit, Users: s.task.State.ResponseUsers()}
	responses.AtLimit = limit > 0 && used >= limit-limit/4 && s.task.Scope.Plan.Job.Edition().SharesStateQuota()
	return [...]share.Usage{s.task.Output.Letters.Usage(), s.task.Calls.Usage(), responses}
}

// Seal returns the users that all tasks should refuse. The limit of dead letters is for the whole
// job, so the JobManager decides whether it is reached.
func (s *Shares) Seal() (excess share.Excess) {
	for _, store := range s.stores() {
		if store.AtLimit || store.Kind == share.Letters {
			excess.Add(store.Excess())
		}
	}
	return excess
}

// Commit sets the users that the whole job refuses. Any goroutine may call it.
func (s *Shares) Commit(excess share.Excess) { s.committed.Store(&excess) }

// refuse responds to a request whose user has exceeded a share, and reports whether it did. The
// response is not stored, so a retry can succeed.
func (s *Shares) refuse(m *functions.Message) bool {
	user := functions.UserOf(m.Ext)
	if user == functions.NoUser || inputlog.AcceptedAt(m) != 0 {
		return false
	}
	job := s.committed.Load()
	for _, store := range s.stores() {
		if store.AtLimit && share.Exceeded(store.Users[user], store.Limit) || job != nil && slices.Contains((*job)[store.Kind], user) {
			s.task.Output.Reply(m, router.Answer{Status: http.StatusTooManyRequests, Problem: &router.Problem{
				Type: "share-used-up", Title: "you have used up your share of the job", Status: http.StatusTooManyRequests,
				Detail: fmt.Sprintf("your earlier requests have left too many %s, so this one had no effect; retry later, or contact the job's operator", store.Kind),
			}})
			return true
		}
	}
	return false
}
