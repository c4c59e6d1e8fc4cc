package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	restoreJob     = "restore"
	restoreBytes   = 1000 // of a value
	restorePoints  = 20
	restoreRuns    = 3
	restoreDeploys = 7
	restoreWriters = 64
	// afterChange extends the measurement of a pause over the writing of the restore point.
	afterChange = 200 * time.Millisecond
)

// restoreRun is one server of the scenario restore.
type restoreRun struct {
	*bench
	*binary.Server
	project string
	module  []byte
}

// restoreValue returns the incompressible value that a key has after a round of changes. Round r
// changes the keys that are r modulo 100.
func restoreValue(key int64, round int) []byte {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(key, key%100 != 0 && key%100 <= int64(round)))
	value := make([]byte, restoreBytes)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	return value
}

func (b *bench) newRestoreRun(ctx context.Context) (r *restoreRun, err error) {
	r = &restoreRun{bench: b, project: filepath.Join(b.dir, restoreJob)}
	file := filepath.Join(r.project, goGuest)
	if err := errors.Join(os.MkdirAll(r.project, 0o755), guest.Build(ctx, file, "./tools/internal/bench/guest/scale")); err != nil {
		return nil, err
	}
	r.module, err = os.ReadFile(file)
	return r, err
}

// restore measures imports, deployments, restore points and restores with -keys values of 1 KB.
func (b *bench) restore(ctx context.Context) error {
	r, err := b.newRestoreRun(ctx)
	if err != nil {
		return err
	}
	if r.Server, err = b.server(ctx, "restore-small"); err != nil {
		return err
	}
	small, err := r.importKeys(ctx, b.keys/10)
	b.end(r.Server)
	if err != nil {
		return err
	}
	if r.Server, err = b.server(ctx, restoreJob); err != nil {
		return err
	}
	defer b.end(r.Server)
	large, err := r.importKeys(ctx, b.keys)
	if err != nil {
		return err
	}
	b.add("restore: import of ten times the keys", large/small, "", "<= 12")
	if err := r.command(ctx, "resume", restoreJob); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{r.comparePauses, r.measurePoints, r.compareRecovery} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *restoreRun) command(ctx context.Context, args ...string) error {
	_, err := r.Command(ctx, r.project, append(args, "--timeout", "10m")...)
	return err
}

// deployVariant deploys one of two modules, which differ in a custom section, with one of two settings.
func (r *restoreRun) deployVariant(ctx context.Context, module, setting int) error {
	const document = "kind: weir.v1/job\nspec: {name: %s, parallelism: 2, checkpoints: {retain: %d}}\n---\nkind: weir.v1/module\nspec: {file: %s}\n"
	return errors.Join(
		os.WriteFile(filepath.Join(r.project, goGuest), slices.Concat(r.module, []byte{0, 2, 1, byte('a' + module%2)}), 0o644),
		os.WriteFile(filepath.Join(r.project, "module.yaml"), fmt.Appendf(nil, document, restoreJob, 3+setting%2, goGuest), 0o644),
		r.Deploy(ctx, r.project, restoreJob))
}

// importKeys imports into a stopped job, so that the server's peak memory excludes the tasks' state.
func (r *restoreRun) importKeys(ctx context.Context, keys int64) (float64, error) {
	file, err := os.Create(filepath.Join(r.project, "keys.jsonl"))
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriter(file)
	for key := range keys {
		fmt.Fprintf(w, "{\"key\":\"%d\",\"value\":\"%s\"}\n", key, base64.StdEncoding.EncodeToString(restoreValue(key, 0)))
	}
	if err := errors.Join(w.Flush(), file.Close(), r.deployVariant(ctx, 0, 0), r.command(ctx, "stop", restoreJob)); err != nil {
		return 0, err
	}
	millis, err := medianMillis(1, func(int) error { return r.command(ctx, "state", "import", "scale/put", file.Name(), "--yes") })
	if err != nil {
		return 0, err
	}
	peak, err := machine.PeakResident(r.PID())
	r.add(fmt.Sprintf("restore: import of %d keys", keys), millis, "ms", "")
	r.add(fmt.Sprintf("restore: import of %d keys, peak memory of the server", keys), peak/1e6, "MB", "")
	return millis, errors.Join(err, os.Remove(file.Name()))
}

func (r *restoreRun) comparePauses(ctx context.Context) error {
	var baseline [2]float64
	for i, path := range []string{r.baseline, r.weir} {
		if path == "" {
			continue
		}
		r.SetPath(path)
		if err := errors.Join(r.Stop(), r.Restart(ctx), r.WaitRunning(ctx, restoreJob), r.deployVariant(ctx, 1, 0), r.deployVariant(ctx, 0, 0)); err != nil {
			return err
		}
		for kind, name := range []string{"restore: pause of a deployment of code", "restore: pause of a deployment of settings"} {
			pauses := make([]float64, restoreDeploys)
			for n := range pauses {
				var err error
				if pauses[n], err = r.pauseOf(ctx, func() error { return r.deployVariant(ctx, (n+1)*(1-kind), (n+1)*kind) }); err != nil {
					return err
				}
			}
			slices.Sort(pauses)
			median := pauses[len(pauses)/2]
			if i == 0 {
				baseline[kind], name = median, name+", baseline"
			} else if r.baseline != "" {
				r.add(name+", against the baseline", median/baseline[kind], "", "<= 1.2")
			}
			r.add(name, median, "ms", "")
		}
	}
	return nil
}

// pauseOf returns the milliseconds of the slowest of the consecutive writes during a change.
func (r *restoreRun) pauseOf(ctx context.Context, change func() error) (float64, error) {
	var group errgroup.Group
	var done atomic.Bool
	group.Go(func() error {
		defer time.AfterFunc(afterChange, func() { done.Store(true) })
		return change()
	})
	var longest time.Duration
	var err error
	for err == nil && !done.Load() {
		started := time.Now()
		_, err = r.Invoke(ctx, "scale/put", "probe", []byte("x"))
		for err != nil && strings.Contains(err.Error(), " 503 ") && time.Since(started) < time.Minute { // the baseline holds no requests
			_, err = r.Invoke(ctx, "scale/put", "probe", []byte("x"))
		}
		longest = max(longest, time.Since(started))
	}
	return longest.Seconds() * 1000, errors.Join(err, group.Wait())
}

func (r *restoreRun) points(ctx context.Context) (list jobmanager.RestorePointList, err error) {
	err = r.Get(ctx, apiclient.Path("v1", "jobs", restoreJob, "restore-points"), &list)
	return list, err
}

func (r *restoreRun) measurePoints(ctx context.Context) error {
	list, err := r.points(ctx)
	for _, p := range list.Points {
		err = errors.Join(err, r.command(ctx, "restore-points", "delete", restoreJob, fmt.Sprint(p.Checkpoint)))
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: restoreWriters}}
	for round := 1; round <= restorePoints && err == nil; round++ {
		var writers errgroup.Group
		writers.SetLimit(restoreWriters)
		for key := int64(round); key < r.keys; key += 100 {
			writers.Go(func() error {
				return post(ctx, client, fmt.Sprint(r.URL, "/in/scale/put/", key), string(restoreValue(key, round)))
			})
		}
		err = errors.Join(writers.Wait(), r.command(ctx, "restore-points", "create", restoreJob))
	}
	if err != nil {
		return err
	}
	if list, err = r.points(ctx); err != nil || len(list.Points) != restorePoints {
		return errors.Join(err, fmt.Errorf("the job has %d restore points, want %d", len(list.Points), restorePoints))
	}
	var stored int64
	err = filepath.Walk(filepath.Join(r.data(restoreJob), "checkpoints"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() { // otherwise a sweep has just deleted it
			stored += info.Size()
		}
		return nil
	})
	one := list.Points[0].Bytes
	if stored < one {
		return fmt.Errorf("found only %d bytes of checkpoints", stored)
	}
	r.add("restore: storage of one restore point", float64(one)/1e6, "MB", "")
	r.add("restore: all checkpoint storage with 20 restore points, against one", float64(stored)/float64(one), "", "<= 3")
	return err
}

func (r *restoreRun) compareRecovery(ctx context.Context) error {
	list, err := r.points(ctx)
	if err != nil {
		return err
	}
	recovery, err := medianMillis(restoreRuns, func(int) error {
		return errors.Join(r.Kill(), r.Restart(ctx), r.WaitRunning(ctx, restoreJob), r.check(ctx, restorePoints, restorePoints))
	})
	if err != nil {
		return err
	}
	round := restorePoints
	restore, err := medianMillis(restoreRuns, func(int) error {
		round -= 5
		at := fmt.Sprint(list.Points[round-1].Checkpoint)
		return errors.Join(r.command(ctx, "restore", restoreJob, "--at", at, "--yes"), r.check(ctx, int64(round+1), round))
	})
	for key := int64(0); key < r.keys && err == nil; key += r.keys/1000 + 1 {
		err = r.check(ctx, key, round)
	}
	if err != nil {
		return err
	}
	r.add("restore: crash recovery", recovery, "ms", "")
	r.add("restore: weir restore", restore, "ms", "")
	r.add("restore: weir restore against crash recovery", restore/recovery, "", "<= 2")
	return nil
}

func (r *restoreRun) check(ctx context.Context, key int64, round int) error {
	got, err := r.Invoke(ctx, "scale/put", strconv.FormatInt(key, 10), nil)
	if err == nil && !bytes.Equal(got, restoreValue(key, round)) {
		err = fmt.Errorf("key %d does not have its value of round %d", key, round)
	}
	return err
}
