package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/messageplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// The job "hoard" fills a quota with every kind of stored data. Its team then does only what the
// error says, which must lead back under the quota.
const (
	hoardJob       = "hoard"
	hoardNamespace = "hoarders"
	hoarderType    = "hoard/keep"
	crawlerType    = "hoard/crawl"
	hoardQuota     = 48 << 10
	// finalQuota is less than any one item, so the commands must reach them all.
	finalQuota, minItem = 1 << 10, 2 << 10
	// A run or a flood has fanOut children, until their keys have maxHoardKey bytes.
	fanOut, maxHoardKey = 3, 4
	// wayOutRounds is how often the team follows the error. Freed room lets waiting work store more.
	wayOutRounds = 6
)

// hoardModel is the model of "there is always a way out".
type hoardModel struct {
	limited atomic.Bool
	clients atomic.Int64

	mu   sync.Mutex      // guards keys; a leaf
	keys map[string]bool // of hoarderType, which may own data
}

func hoard() *sideJob {
	return &sideJob{
		name: hoardJob, namespace: hoardNamespace, tend: (*world).limitHoard,
		module: func(w *world, _ int) runtimetest.Module {
			return runtimetest.Module{
				{Type: hoarderType, States: []string{sideState}, Run: w.hoarder},
				runtimetest.Workflow(crawlerType, (&guests.Guest{Body: crawl}).Activate),
			}
		},
		configure: func(w *world, job *functions.Job) {
			job.Workflows.Retention = 1000 * time.Hour
			job.Egresses = nil // without Kafka, it stores its dead letters
			job.RestorePoints.Disabled = !w.plan.has("hoardCopies")
			if w.plan.has("hoardHistory") {
				job.History = w.historyOf(hoarderType)
			}
		},
	}
}

// hoarder stores its message in the way that the first word names.
func (w *world) hoarder(c *runtimetest.Call) error {
	w.hoard.mu.Lock()
	w.hoard.keys[c.Key] = true
	w.hoard.mu.Unlock()
	switch how, item, _ := strings.Cut(string(c.Value), " "); how {
	case "timer":
		c.SendLater(hoarderType, c.Key, c.Value, forever, "timer")
	case "delayed":
		c.SendLater(hoarderType, "nobody", c.Value, forever, "")
	case "letter":
		c.Send(hoarderType, c.Key, []byte("poison "+item))
	case "poison":
		return errors.New("poison")
	case "crawl":
		c.Send(crawlerType, c.Key, c.Value)
	case "flood":
		for child := 0; child < fanOut && len(c.Key) < maxHoardKey; child++ {
			c.Send(hoarderType, fmt.Sprint(c.Key, child), c.Value)
		}
		fallthrough
	default:
		c.Set(0, c.Value)
	}
	return nil
}

// crawl awaits its children. One without children sleeps, unless its key ends in 0.
func crawl(r *guests.Run) abi.Record {
	var steps []uint32
	for child := 0; child < fanOut && len(r.Key) < maxHoardKey; child++ {
		steps = append(steps, r.Step(guests.Call(crawlerType, fmt.Sprint(r.Key, child), string(r.Start.Value))))
	}
	if steps == nil && !strings.HasSuffix(r.Key, "0") {
		r.Do(guests.Sleep(forever))
	}
	for _, step := range steps {
		r.Await(step)
	}
	return guests.Return(string(r.Start.Value))
}

func (w *world) hoardLimit(bytes int64) functions.Quota {
	if w.plan.has("hoardStateQuota") {
		return functions.Quota{State: bytes}
	}
	return functions.Quota{Storage: bytes}
}

func (w *world) limitHoard(ctx context.Context, jobs *jobmanager.Manager) error {
	if w.hoard.limited.Load() {
		return nil
	}
	_, err := jobs.SetQuota(ctx, hoardNamespace, w.hoardLimit(hoardQuota))
	w.hoard.limited.Store(err == nil)
	return err
}

func (w *world) hoardIdle() bool { return w.hoard.limited.Load() && w.hoard.clients.Load() == 0 }

// hoardItem tries once to store an item.
func (w *world) hoardItem() bool {
	if !w.hoard.limited.Load() || !w.established() {
		return false
	}
	how, key := pick(w.random, "value", "timer", "delayed", "letter", "crawl", "crawl", "flood"), pick(w.random, "a", "b", "c")
	w.callHoard(key, how+" "+strings.Repeat("x", minItem+w.random.IntN(minItem)), w.scheduler.steps, new(router.Answer))
	return true
}

// callHoard starts a client that sends one request. Read its answer after hoardIdle.
func (w *world) callHoard(key, body string, via int, answer *router.Answer) {
	w.scheduler.note("hoard %.10s (%d bytes) at %s", body, len(body), key)
	w.hoard.clients.Add(1)
	step := w.scheduler.steps
	w.clients.Go(func() {
		defer w.hoard.clients.Add(-1)
		if w.scheduler.hold(nil, client, fmt.Sprint("client/hoard/", step)) == died {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second+time.Duration(len(body)))
		defer cancel()
		*answer, _ = w.front.Load().dispatchVia(ctx, via, &router.Call{Namespace: hoardNamespace, Type: hoarderType, Key: []byte(key), Body: []byte(body)})
	})
}

// copyHoard tries once to create a savepoint or a restore point.
func (w *world) copyHoard() {
	name, point := fmt.Sprint("hoard-", w.wishes), w.random.IntN(2) == 0
	w.wishFor("copy the hoard", func(ctx context.Context, jobs *jobmanager.Manager) (err error) {
		if point {
			_, err = jobs.CreateRestorePoint(ctx, hoardJob, "")
		} else {
			_, err = jobs.CreateSavepoint(ctx, hoardJob, name)
		}
		return err
	})
}

// judgeWayOut lowers the quota, and follows the errors until the namespace is under it and can write.
func (w *world) judgeWayOut() {
	w.mustWish("lower the quota", func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.SetQuota(ctx, hoardNamespace, w.hoardLimit(finalQuota))
		return err
	})
	var view jobmanager.QuotaView
	var answer router.Answer
	for round, try := 0, 0; round <= wayOutRounds && try < 4*wayOutRounds && !w.violated(); try++ {
		w.wait(2 * time.Second) // a quota follows the data with a delay
		// The key changes, because each TaskManager has its own share of a state quota.
		// So does the TaskManager, because those without a task of the job do not forward requests here.
		w.callHoard(fmt.Sprint("probe", try), "value", try, &answer)
		if !w.until(w.hoardIdle) {
			break
		}
		w.mustWish("read the quota", func(ctx context.Context, jobs *jobmanager.Manager) (err error) {
			view, err = jobs.Quota(ctx, hoardNamespace)
			return err
		})
		used := view.Used.Storage
		if w.plan.has("hoardStateQuota") {
			used = view.Used.State
		}
		if answer.Status/100 == 2 && used <= finalQuota {
			return
		}
		if answer.Status == http.StatusTooManyRequests {
			w.followError(answer.Problem.Detail, &view)
			round++
		}
	}
	w.violate("way-out", "the commands of the error leave %+v (%d bytes of state) under a quota of %d bytes; a write gets %d %+v",
		view.Stored, view.Used.State, finalQuota, answer.Status, answer.Problem)
}

// mustWish repeats a command for a while, because its job may be restarting.
func (w *world) mustWish(what string, do func(context.Context, *jobmanager.Manager) error) {
	var err error
	for try := 0; try < 10 && w.until(w.idle); try++ {
		w.wishFor(what, func(ctx context.Context, jobs *jobmanager.Manager) error {
			err = do(ctx, jobs)
			return err
		})
		if !w.until(w.idle) {
			break
		}
		if err == nil {
			return
		}
		w.wait(2 * time.Second)
	}
	w.violate("way-out", "%s does not succeed: %v", what, err)
}

var namedCommand = regexp.MustCompile(`weir [a-z-]+ [a-z]+`)

// followError runs the commands that an error names, in any order.
func (w *world) followError(text string, view *jobmanager.QuotaView) {
	for _, part := range view.Stored {
		w.reach("over quota with " + part.Kind)
	}
	named := slices.Compact(slices.Sorted(slices.Values(namedCommand.FindAllString(text, -1))))
	w.random.Shuffle(len(named), func(i, j int) { named[i], named[j] = named[j], named[i] })
	p := w.front.Load()
	for _, command := range named {
		if do := waysOut[command]; do != nil {
			w.mustWish(command, func(ctx context.Context, jobs *jobmanager.Manager) error { return do(ctx, p, jobs) })
		} else if command != "weir quota "+hoardNamespace && command != "weir restore-points list" {
			w.violate("way-out", "the error names the unknown command %q: %s", command, text)
		}
	}
}

// waysOut has what each command does with its widest selection.
var waysOut = map[string]func(context.Context, *process, *jobmanager.Manager) error{
	"weir messages drop": func(ctx context.Context, p *process, jobs *jobmanager.Manager) error {
		_, err := jobs.DropMessages(ctx, hoardJob, messageplan.Drop{All: true})
		if err = p.after("drop", err); err == nil {
			_, err = jobs.DropMessages(ctx, hoardJob, messageplan.Drop{Selection: messageplan.Selection{Delayed: true}})
		}
		return err
	},
	"weir workflows purge": func(ctx context.Context, p *process, jobs *jobmanager.Manager) error {
		done, err := jobs.Workflows().Repair(ctx, jobmanager.Repair{RunID: jobmanager.RunID{Job: hoardJob, Workflow: typeName(crawlerType)}, All: true, Purge: true, Force: true})
		if done.PendingStarts > 0 {
			p.world.reach("purge left starts")
		}
		return err
	},
	"weir state erase": func(ctx context.Context, p *process, jobs *jobmanager.Manager) error {
		m := &p.world.hoard
		m.mu.Lock()
		keys := slices.Sorted(maps.Keys(m.keys))
		m.mu.Unlock()
		_, err := jobs.Erase(ctx, hoardJob, jobmanager.Erasure{Function: typeName(hoarderType), Keys: keys})
		return err
	},
	"weir history delete": func(ctx context.Context, p *process, jobs *jobmanager.Manager) error {
		deleted, err := jobs.DeleteHistory(ctx, hoardJob, jobmanager.HistoryDeletion{})
		if len(deleted.Functions) > 0 {
			p.world.reach("over quota with history")
		}
		return err
	},
	"weir dlq delete": func(ctx context.Context, _ *process, jobs *jobmanager.Manager) error {
		_, err := jobs.DeleteDeadLetters(ctx, hoardJob, nil)
		return err
	},
	"weir savepoints delete": func(ctx context.Context, p *process, jobs *jobmanager.Manager) error {
		saved, err := jobs.Savepoints(ctx)
		for i := range saved {
			if err = p.after("savepoint", err); err == nil && saved[i].Job == hoardJob {
				err = jobs.DeleteSavepoint(ctx, saved[i].Name)
			}
		}
		return err
	},
	"weir restore-points delete": func(ctx context.Context, p *process, jobs *jobmanager.Manager) error {
		list, err := jobs.RestorePoints(ctx, hoardJob)
		for _, point := range list.Points {
			if err = p.after("point", err); err == nil {
				err = jobs.DeleteRestorePoint(ctx, hoardJob, point.Checkpoint)
			}
		}
		return err
	},
}
