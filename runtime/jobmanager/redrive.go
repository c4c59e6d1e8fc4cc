package jobmanager

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// redriveLimit bounds one redrive of all to the newest letters: it has them in memory, without their values.
	redriveLimit = 10_000
	// redriveBytes bounds the letters that a redrive has in memory with their values; a larger one is alone.
	redriveBytes = 32 << 20
	// markLimit bounds how long a list of letters waits for what only the job knows, at its next commit: a few seconds, for
	// what is an extra.
	markLimit = 2 * time.Second
)

// Selection says which dead letters of a job to read.
type Selection struct {
	IDs    []string // those that are there of these; none: the newest
	Newest int      // how many of the newest at most, and no more than one answer can hold unless they are bare
	Bare   bool     // without values and headers
}

// Redrive sends dead letters to their functions again, each under the Idempotency-Key of the request that failed, or one
// made of its own coordinates: a letter that a redrive brought through is not run twice.
func (m *Manager) Redrive(ctx context.Context, name string, ids []string) (RedriveView, error) {
	letters, err := readLetters(ctx, m.env, name, Selection{IDs: ids, Newest: redriveLimit, Bare: true})
	if err != nil {
		return RedriveView{}, err
	}
	namespace, err := with(ctx, m.env.jobs, name, func(j *master) (string, error) { return j.store.version().Job.Namespace, nil })
	if err != nil {
		return RedriveView{}, err
	}
	chosen, unfit, err := choose(name, letters, ids)
	if err != nil {
		return RedriveView{}, err
	}
	view := RedriveView{Unfit: unfit}
	for len(chosen) > 0 && err == nil {
		var part Selection
		wanted := map[message]bool{}
		for bytes := 0; len(chosen) > 0 && (len(part.IDs) == 0 || bytes+chosen[0].Bytes <= redriveBytes); chosen = chosen[1:] {
			part.IDs = append(part.IDs, chosen[0].ID)
			wanted[chosen[0].message()] = true
			bytes += chosen[0].Bytes
		}
		if letters, err = readLetters(ctx, m.env, name, part); err == nil {
			letters = slices.DeleteFunc(letters, func(l Letter) bool { // those of another cluster may have the same ids
				unwanted := !wanted[l.message()]
				delete(wanted, l.message())
				return unwanted
			})
			if len(wanted) > 0 {
				return view, fmt.Errorf("%d listed dead letters could not be read; run the redrive again", len(wanted))
			}
			err = redrive(ctx, m.env.config.Dispatch, namespace, letters, &view)
		}
	}
	return view, err
}

// redrive sends letters with their values, and counts what became of them.
func redrive(ctx context.Context, dispatch router.Dispatch, namespace string, letters []Letter, view *RedriveView) error {
	for i := range letters {
		l := &letters[i]
		call := &router.Call{Namespace: namespace, Type: l.Function, Key: []byte(l.Key), Body: l.Value, Idempotency: l.redriveKey(), Ext: l.Ext, Redrive: true}
		limited, cancel := context.WithTimeout(ctx, dispatchLimit)
		answer, err := dispatch(limited, call)
		cancel()
		switch {
		case err != nil:
			return fmt.Errorf("redrive %s: %w", l.ID, err)
		case answer.Problem != nil && answer.Status != http.StatusInternalServerError:
			return answer.Problem
		case answer.Replayed:
			view.Skipped++
		default:
			view.Redriven++
			if answer.Problem != nil {
				view.Failed++
			}
		}
	}
	return nil
}

// redriveKey is the Idempotency-Key of a letter's redrives. The time is in it because a topic that is made anew has the same offsets again.
func (l *Letter) redriveKey() string {
	if l.Idempotency != "" {
		return l.Idempotency
	}
	return fmt.Sprintf("dead-letter:%s %d", l.ID, l.Time.UnixMilli())
}

// message is what a letter is of: several may be of one that failed again and again.
type message struct{ function, key, redrive string }

func (l *Letter) message() message { return message{l.Function, l.Key, l.redriveKey()} }

// markRedriven asks the tasks of a running job what became of the redrives of letters. Those of which nobody answers in
// time stay unmarked: who looks at dead letters may do so because the job does not get on.
func (h *jobHandle) markRedriven(ctx context.Context, letters []Letter) {
	query := wire.Query{}
	var asked []*Letter // in the order of the query
	for i := range letters {
		l := &letters[i]
		if function, err := functions.ParseTypeName(l.Function); err == nil {
			query.Letters = append(query.Letters, wire.Letter{Function: function, Key: []byte(l.Key), Idempotency: l.redriveKey()})
			asked = append(asked, l)
		}
	}
	if len(asked) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, markLimit)
	defer cancel()
	for _, a := range h.query(ctx, func(wire.Attempt, string) wire.Query { return query }) {
		for _, r := range a.Redrives {
			asked[r.Letter].Redriven = &Redriven{Times: r.Times, Through: r.Through}
		}
	}
}

// choose picks the letters with these ids, or all when there are none, and counts those without a function among all. Of a message
// that failed again and again, all are one. A letter that was named and cannot be sent is a refusal: nothing has been sent by then.
func choose(name string, letters []Letter, ids []string) (chosen []*Letter, unfit int, err error) {
	missing := slices.Clone(ids)
	seen := map[message]bool{}
	fit := map[string]bool{} // ids; a letter of another cluster may have the same
	for i := range letters {
		fit[letters[i].ID] = fit[letters[i].ID] || letters[i].Function != ""
	}
	for i := range letters {
		l := &letters[i]
		named := slices.Contains(ids, l.ID)
		missing = slices.DeleteFunc(missing, func(id string) bool { return id == l.ID })
		switch {
		case len(ids) > 0 && !named:
		case l.Function != "":
			if m := l.message(); !seen[m] {
				seen[m] = true
				chosen = append(chosen, l)
			}
		case named && fit[l.ID]:
		case named:
			return nil, 0, refusal(http.StatusConflict, "letter-unfit", "a dead letter cannot be redriven", fmt.Sprintf(
				"%s has no function: its record never became a message, or was too large to keep; nothing was redriven\n"+
					"inspect the record with weir consume, then produce a corrected one, or deploy a format and expressions that accept it", l.ID))
		default:
			unfit++
		}
	}
	if len(missing) > 0 {
		return nil, 0, refusal(http.StatusNotFound, "no-such-letter", "no such dead letter", fmt.Sprintf(
			"%q is not a dead letter of job %s; nothing was redriven\nweir dlq list %s shows their ids",
			missing[0], name, name))
	}
	return chosen, unfit, nil
}

func readLetters(ctx context.Context, env *environment, name string, which Selection) ([]Letter, error) {
	job, err := with(ctx, env.jobs, name, func(j *master) (functions.Job, error) { return j.store.version().Job, nil })
	if err != nil || shadow.IsFork(name) { // a fork writes none
		return nil, err
	}
	if err := env.config.admit(&job, nil); err != nil { // reading uses the job's brokers and secrets
		return nil, err
	}
	return env.config.Letters(ctx, &job, which)
}
