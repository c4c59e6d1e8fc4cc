//go:build e2e

package s3_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/checkpointtest"
	"github.com/weir-run/weir/statestore/checkpoint/s3"
)

// buildLimit covers a first build of the server from its modules.
const buildLimit = 10 * time.Minute

var server *s3server.Server // shared by all tests, each with its own prefix

func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	for _, variable := range s3server.Env() {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	dir, err := os.MkdirTemp("", "weir-s3-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir) // a temporary folder
	ctx, cancel := context.WithTimeout(context.Background(), buildLimit)
	defer cancel()
	if server, err = s3server.Start(ctx, dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = server.Stop() }() // it ends with this process anyway
	return m.Run()
}

var prefixes atomic.Int64

func config(endpoint string) s3.Config {
	return s3.Config{
		Bucket: s3server.Bucket, Prefix: fmt.Sprintf("test-%d/checkpoints", prefixes.Add(1)), Endpoint: endpoint, PathStyle: true,
	}
}

func open(t *testing.T, c s3.Config) *s3.Storage {
	t.Helper()
	s, err := s3.Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// faulty returns a storage behind a proxy that injects faults after Open.
func faulty(t *testing.T, timeout time.Duration, fault func(*http.Request) s3server.Fault) *s3.Storage {
	t.Helper()
	proxy, err := s3server.NewProxy(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	var opened atomic.Bool
	proxy.Fault = func(r *http.Request) s3server.Fault {
		if !opened.Load() {
			return s3server.None
		}
		return fault(r)
	}
	c := config(proxy.URL())
	c.Timeout = timeout
	s := open(t, c)
	opened.Store(true)
	return s
}

func isWrite(r *http.Request) bool {
	return r.Method == http.MethodPut && !r.URL.Query().Has("partNumber") || isCompletion(r)
}

func isCompletion(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
}

// once injects a fault into the first matching request, and counts all matches.
func once(fault s3server.Fault, match func(*http.Request) bool, seen *atomic.Int64) func(*http.Request) s3server.Fault {
	return func(r *http.Request) s3server.Fault {
		if match(r) && seen.Add(1) == 1 {
			return fault
		}
		return s3server.None
	}
}

func content(size int) []byte {
	b := make([]byte, size)
	random := rand.New(rand.NewPCG(uint64(size), 1))
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}

func create(t *testing.T, s checkpoint.Storage, name string, b []byte) error {
	t.Helper()
	return s.Create(t.Context(), name, func(w io.Writer) error { _, err := w.Write(b); return err })
}

// read returns a file's content, or nil if it does not exist.
func read(t *testing.T, s checkpoint.Storage, name string) []byte {
	t.Helper()
	f, err := s.Open(t.Context(), name)
	if errors.Is(err, checkpoint.ErrNotExist) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestS3MeetsTheContract(t *testing.T) {
	checkpointtest.Run(t, func(t *testing.T) checkpoint.Storage { return open(t, config(server.URL())) })
}

func TestS3MeetsTheContractWhenEveryThirdRequestFails(t *testing.T) {
	faults := []s3server.Fault{s3server.SlowDown, s3server.Lost, s3server.BadGateway, s3server.Twice, s3server.TornAnswer}
	checkpointtest.Run(t, func(t *testing.T) checkpoint.Storage {
		var requests atomic.Int64
		return faulty(t, 0, func(*http.Request) s3server.Fault {
			if n := requests.Add(1); n%3 == 0 {
				return faults[int(n/3)%len(faults)]
			}
			return s3server.None
		})
	})
}

const (
	small = 1000
	large = 20 << 20 // three parts
)

func TestAWriteThatSucceededIsNeverToldThatTheNameIsTaken(t *testing.T) {
	for _, size := range []int{0, small, large} {
		for what, fault := range map[string]s3server.Fault{
			"its answer is lost": s3server.Lost, "a gateway answers in place of the server": s3server.BadGateway,
			"a load balancer sends it twice": s3server.Twice, "the server is busy": s3server.SlowDown,
		} {
			var writes atomic.Int64
			s := faulty(t, 0, once(fault, isWrite, &writes))
			if err := create(t, s, "a", content(size)); err != nil {
				t.Errorf("%d bytes, %s: %v", size, what, err)
			}
			if got := read(t, s, "a"); !bytes.Equal(got, content(size)) {
				t.Errorf("%d bytes, %s: %d bytes came back, or others", size, what, len(got))
			}
			if err := create(t, s, "a", content(size)); !errors.Is(err, checkpoint.ErrExists) {
				t.Errorf("%d bytes, %s: the second write: %v", size, what, err)
			}
		}
	}
}

func TestAnAnswerThatComesTooLateIsFoundByLooking(t *testing.T) {
	const enough = 15 * time.Second // for every other request, also on a busy machine
	var both sync.WaitGroup
	for _, size := range []int{small, large} {
		var writes atomic.Int64
		s := faulty(t, enough, once(s3server.Late, isWrite, &writes))
		both.Go(func() {
			if err := create(t, s, "a", content(size)); err != nil {
				t.Errorf("%d bytes: %v", size, err)
			}
			if writes.Load() != 1 {
				t.Errorf("%d bytes: written %d times", size, writes.Load())
			}
		})
	}
	both.Wait()
}

func TestAWriteThatIsLostIsUnclearAndNotSentAgain(t *testing.T) {
	for _, size := range []int{small, large} {
		for what, fault := range map[string]s3server.Fault{"dropped": s3server.Dropped, "torn": s3server.TornBody} {
			var writes atomic.Int64
			s := faulty(t, 0, once(fault, isWrite, &writes))
			err := create(t, s, "a", content(size))
			if err == nil || errors.Is(err, checkpoint.ErrExists) {
				t.Errorf("%d bytes, %s: %v", size, what, err)
			}
			if writes.Load() != 1 {
				t.Errorf("%d bytes, %s: written %d times", size, what, writes.Load())
			}
			if got := read(t, s, "a"); got != nil {
				t.Errorf("%d bytes, %s: %d bytes are there", size, what, len(got))
			}
		}
	}
}

// Tokens distinguish two writers of equal bytes when responses are lost.
func TestOfTwoWritersOfEqualBytesOneWinsAlsoWhenAnswersAreLost(t *testing.T) {
	s := faulty(t, 0, func(r *http.Request) s3server.Fault {
		if isWrite(r) {
			return s3server.Lost
		}
		return s3server.None
	})
	for n := range 10 {
		name := fmt.Sprint("a-", n)
		var won atomic.Int64
		var wait sync.WaitGroup
		for range 4 {
			wait.Go(func() {
				err := create(t, s, name, content(small))
				if err == nil {
					won.Add(1)
				}
			})
		}
		wait.Wait()
		// A loser that checks before the winner's object is visible must not report a win.
		if won.Load() != 1 {
			t.Errorf("%s: %d won", name, won.Load())
		}
		if got := read(t, s, name); !bytes.Equal(got, content(small)) {
			t.Errorf("%s: %d bytes came back, or others", name, len(got))
		}
	}
}

func TestADamagedWriteIsRefused(t *testing.T) {
	for size, match := range map[int]func(*http.Request) bool{
		small: isWrite,
		large: func(r *http.Request) bool { return r.URL.Query().Has("partNumber") },
	} {
		var seen atomic.Int64
		s := faulty(t, 0, once(s3server.Flipped, match, &seen))
		if err := create(t, s, "a", content(size)); err == nil || errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("%d bytes: %v", size, err)
		}
		if got := read(t, s, "a"); got != nil {
			t.Errorf("%d bytes: %d bytes are there", size, len(got))
		}
	}
}

func TestAConflictThatTheServerNamesIsTriedAgain(t *testing.T) {
	var writes atomic.Int64
	s := faulty(t, 0, once(s3server.Conflict, isWrite, &writes))
	if err := create(t, s, "a", content(small)); err != nil {
		t.Error(err)
	}
}

func TestATakenNameThatIsGoneIsUnclear(t *testing.T) {
	var writes atomic.Int64
	s := faulty(t, 0, once(s3server.Taken, isWrite, &writes))
	if err := create(t, s, "a", content(small)); err == nil || errors.Is(err, checkpoint.ErrExists) {
		t.Error(err)
	}
}

func TestALargeFileIsReadInPartsOverATornNetwork(t *testing.T) {
	var reads atomic.Int64
	s := faulty(t, 0, func(r *http.Request) s3server.Fault {
		if r.Method == http.MethodGet && reads.Add(1)%2 == 0 {
			return s3server.TornAnswer
		}
		return s3server.None
	})
	want := content(large + 12345)
	if err := create(t, s, "a", want); err != nil {
		t.Fatal(err)
	}
	f, err := s.Open(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, part := range [][2]int{{0, 100}, {50, 1000}, {1<<20 - 5, 10}, {8<<20 - 5, 10}, {5, 12 << 20}, {large - 100, 12445}, {0, len(want)}} {
		b := make([]byte, part[1])
		if n, err := f.ReadAt(b, int64(part[0])); err != nil || !bytes.Equal(b, want[part[0]:part[0]+part[1]]) {
			t.Errorf("%d bytes at %d: %d bytes, or others, %v", part[1], part[0], n, err)
		}
	}
}

func TestALargeOpenFileOutlivesItsDeletion(t *testing.T) {
	s := open(t, config(server.URL()))
	want := content(large)
	if err := create(t, s, "a", want); err != nil {
		t.Fatal(err)
	}
	f, err := s.Open(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	if got := read(t, s, "a"); got != nil {
		t.Error("it can be opened again")
	}
	if names, err := s.List(t.Context(), ""); err != nil || len(names) != 0 {
		t.Errorf("listed %q, %v", names, err)
	}
	b := make([]byte, large)
	if _, err := f.ReadAt(b, 0); err != nil || !bytes.Equal(b, want) {
		t.Errorf("read after the deletion: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), "another"); err != nil { // runs the deferred deletion
		t.Fatal(err)
	}
	if err := create(t, s, "a", want); err != nil {
		t.Errorf("the name is not free: %v", err)
	}
}

func TestAFailedUploadLeavesNoParts(t *testing.T) {
	var aborts atomic.Int64
	s := faulty(t, 0, func(r *http.Request) s3server.Fault {
		if r.Method == http.MethodDelete && r.URL.Query().Has("uploadId") {
			aborts.Add(1)
		}
		return s3server.None
	})
	gaveUp := errors.New("the writer gave up")
	err := s.Create(t.Context(), "a", func(w io.Writer) error {
		_, err := w.Write(content(large))
		return errors.Join(err, gaveUp)
	})
	if !errors.Is(err, gaveUp) || aborts.Load() != 1 {
		t.Errorf("%d uploads were removed, %v", aborts.Load(), err)
	}
}

func TestASavepointIsCopiedThroughABucketThatIsOnlyReadOnTheWayBack(t *testing.T) {
	here, there := t.TempDir(), checkpoint.DirectoryAsItIs(t.TempDir())
	if err := os.CopyFS(filepath.Join(here, "savepoints", "s"), os.DirFS("../../../runtime/integration/testdata/savepoint-v1")); err != nil {
		t.Fatal(err)
	}
	c := config(server.URL())
	if _, err := checkpoint.CopySavepoint(t.Context(), checkpoint.DirectoryAsItIs(here), open(t, c), "s"); err != nil {
		t.Fatal(err)
	}
	proxy, err := s3server.NewProxy(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	proxy.Fault = func(r *http.Request) s3server.Fault {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			t.Errorf("%s %s", r.Method, r.URL.Path)
		}
		return s3server.None
	}
	c.Endpoint, c.ReadOnly = proxy.URL(), true
	s, err := checkpoint.CopySavepoint(t.Context(), open(t, c), there, "s")
	if err != nil || s.Verify(t.Context(), there) != nil {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestAnS3WithoutConditionalWritesIsRefusedAtTheStart(t *testing.T) {
	for what, match := range map[string]func(*http.Request) bool{
		"in one piece": func(r *http.Request) bool { return r.Method == http.MethodPut },
		"in parts":     isCompletion,
	} {
		proxy, err := s3server.NewProxy(server.URL())
		if err != nil {
			t.Fatal(err)
		}
		defer proxy.Close()
		proxy.Fault = func(r *http.Request) s3server.Fault {
			if match(r) {
				return s3server.Unconditional
			}
			return s3server.None
		}
		_, err = s3.Open(t.Context(), config(proxy.URL()))
		if err == nil || !strings.Contains(err.Error(), "does not honour conditional writes") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A leader that does not see the newest manifests finds its number taken: the log does not fork.
func TestALaggingListingForksNoLog(t *testing.T) {
	var lags atomic.Bool
	c := config("")
	proxy, err := s3server.NewProxy(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	proxy.Fault = func(r *http.Request) s3server.Fault {
		if lags.Load() && r.URL.Query().Get("list-type") != "" {
			return s3server.Stale
		}
		return s3server.None
	}
	c.Endpoint = server.URL()
	prompt := checkpoint.OpenLog(open(t, c), "jobs/a")
	c.Endpoint = proxy.URL()
	late := checkpoint.OpenLog(open(t, c), "jobs/a")
	if _, err := prompt.Latest(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := prompt.Append(t.Context(), &checkpoint.Manifest{Number: 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	lags.Store(true)
	if latest, err := late.Latest(t.Context()); err != nil || latest.Number != 1 {
		t.Fatalf("latest %+v, %v", latest, err)
	}
	if err := prompt.Append(t.Context(), &checkpoint.Manifest{Number: 2, Term: 1}); err != nil {
		t.Fatal(err)
	}
	if latest, err := late.Latest(t.Context()); err != nil || latest.Number != 1 {
		t.Fatalf("the listing does not lag: latest %+v, %v", latest, err)
	}
	if err := late.Append(t.Context(), &checkpoint.Manifest{Number: 2, Term: 2}); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("append behind a listing that lags: %v", err)
	}
	lags.Store(false)
	next := checkpoint.OpenLog(open(t, c), "jobs/a")
	if latest, err := next.Latest(t.Context()); err != nil || latest.Number != 2 || latest.Term != 1 {
		t.Errorf("latest %+v, %v", latest, err)
	}
}

func TestNoErrorHoldsASecret(t *testing.T) {
	const secret = "a-secret-that-nobody-reads"
	t.Setenv("AWS_SECRET_ACCESS_KEY", secret)
	_, err := s3.Open(t.Context(), config(server.URL()))
	if err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("open with a wrong key: %v", err)
	}
}
