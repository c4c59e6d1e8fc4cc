//go:build kubernetes

package kubeops

import (
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/testenv/s3server"
)

const (
	checkpointTopic = "weir.weir.checkpoints"
	// stalledWrite follows the marker and the three modules of a backup, and precedes its index.
	stalledWrite = 6
)

// bucket is an S3 server behind a proxy that stalls the backup named "interrupted" halfway.
type bucket struct {
	flags   []string     // for helm
	writes  atomic.Int64 // of that backup
	stalled chan struct{}
}

func (l *ledger) openBucket(t *testing.T) *bucket {
	server, err := s3server.Start(t.Context(), t.TempDir())
	must(t, err)
	t.Cleanup(func() { must(t, server.Stop()) })
	target, err := url.Parse(server.URL())
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	b := &bucket{stalled: make(chan struct{})}
	endpoint := l.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut || !strings.Contains(r.URL.Path, "/interrupted/") || b.writes.Add(1) != stalledWrite {
			proxy.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // until then, the server does not notice a closed connection
		close(b.stalled)
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	b.flags = []string{"--set=backup.storage=s3://" + s3server.Bucket + "/backups",
		"--set=settings.s3-endpoint=" + endpoint + ",settings.s3-path-style=true,settings.s3-region=us-east-1"}
	return b
}

// backUpAndRestore loses the release and its checkpoints, but not the job's input topic.
func (l *ledger) backUpAndRestore(t *testing.T) {
	bucket := l.openBucket(t)
	l.upgrade(t, "second", bucket.flags...)
	l.awaitScheduledBackup(t)
	l.release(t, *weir, "release-2")
	l.release(t, *weir, "release-3")
	l.interruptBackup(t, bucket)

	var least, most int // the bounds of the client's total in the backup
	l.load.pause(t, func() {
		least = l.load.replied()
		l.run(t, "backups", "create", "complete")
		most = l.load.replied() + 1
	})
	l.run(t, "backups", "verify", "complete")
	l.destroy(t)

	l.install(t, chart, append(bucket.flags, "--set=image.tag=second,jobManager.minReadySeconds=5")...)
	if jobs := l.run(t, "jobs"); strings.Contains(jobs, "ledger") {
		t.Fatalf("the job survived the loss of its storage:\n%s", jobs)
	}
	t.Log(l.run(t, "backups", "restore", "complete"))
	saved, err := l.totals(t)
	must(t, err)
	if total := saved["client"]; total < least || total > most {
		t.Errorf("the client's restored total is %d; want %d to %d", total, least, most)
	}
	model := maps.Clone(l.load.totals)
	model["client"] = saved["client"]
	for _, release := range l.runs {
		model[release]++
	}
	if maps.Equal(saved, model) {
		t.Error("the backup has all records, so the test does not cover reading them again")
	}
	l.run(t, "backups", "resume", "--original-gone")
	l.finishRuns(t)
	eventually(t, func() error {
		got, err := l.totals(t)
		if err == nil && !maps.Equal(got, model) {
			return fmt.Errorf("the totals are %v; want %v", got, model)
		}
		return err
	})
}

func (l *ledger) awaitScheduledBackup(t *testing.T) {
	eventually(t, func() error {
		list, err := l.try(t.Context(), *weir, "backups", "list")
		if err == nil && !strings.Contains(list, "complete") {
			return fmt.Errorf("no backup is complete: %s", list)
		}
		return err
	})
}

// interruptBackup kills the leader after it has written part of a backup.
func (l *ledger) interruptBackup(t *testing.T, bucket *bucket) {
	done := make(chan error, 1)
	go func() {
		_, err := l.try(t.Context(), *weir, "backups", "create", "interrupted")
		done <- err
	}()
	select {
	case <-bucket.stalled:
	case err := <-done:
		t.Fatalf("the backup ended before it could be interrupted: %v", err)
	}
	l.load.pause(t, func() { l.killLeader(t) })
	if <-done == nil {
		t.Error("the interrupted backup reported success")
	}
	if list := l.run(t, "backups", "list"); !regexp.MustCompile(`interrupted +unfinished`).MatchString(list) {
		t.Errorf("the interrupted backup is not listed as unfinished:\n%s", list)
	}
}

// destroy removes the release, with its Secrets and checkpoints, while the load continues.
func (l *ledger) destroy(t *testing.T) {
	must(t, l.Command(t.Context(), "helm", "uninstall", "weir"))
	eventually(t, func() error {
		if pods, err := l.Pods(t.Context(), ""); err != nil || len(pods) > 0 {
			return fmt.Errorf("%d pods remain: %v", len(pods), err)
		}
		return nil
	})
	l.load.stop()
	l.kubectl(t, "delete", "lease", "--all")
	client, err := kgo.NewClient(kgo.SeedBrokers(l.brokers))
	must(t, err)
	defer client.Close()
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr(checkpointTopic)}}
	response, err := request.RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// totals reads all accounts from the last checkpoint.
func (l *ledger) totals(t *testing.T) (map[string]int, error) {
	out, err := l.try(t.Context(), *weir, "sql", "ledger", `SELECT key, total FROM "ledger/account"`, "-o", "csv")
	if err != nil {
		return nil, err
	}
	rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	if err != nil {
		return nil, err
	}
	totals := map[string]int{}
	for _, row := range rows[1:] {
		if totals[row[0]], err = strconv.Atoi(row[1]); err != nil {
			return nil, err
		}
	}
	return totals, nil
}

// finishRuns checks that each run ends on its own release, and calls the bank with the job's secret.
// The invoker's token exists only if it was restored.
func (l *ledger) finishRuns(t *testing.T) {
	for run, release := range l.runs {
		url := l.invoker + "/in/ledger/transfer/" + run
		_, err := call(t.Context(), http.MethodPost, url+"/signal.approved", "yes", "Idempotency-Key", run)
		must(t, err)
		result, err := call(t.Context(), http.MethodGet, url+"/result", "", "Accept", "*/*")
		if want := release + " 200"; err != nil || result != want {
			t.Errorf("run %s returned %q, %v; want %q", run, result, err, want)
		}
	}
}
