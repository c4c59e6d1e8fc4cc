package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
)

// script is a weir that says in the file lives how it is armed, and then does what it is told.
func script(t *testing.T, does string) (path, lives string) {
	t.Helper()
	path, lives = filepath.Join(t.TempDir(), "weir"), filepath.Join(t.TempDir(), "lives")
	text := "#!/bin/sh\nlives=" + lives + "\necho \"$WEIR_FAILPOINT\" >>$lives\n" + does
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path, lives
}

// ready starts such a weir, for which api answers.
func ready(t *testing.T, does string, api http.HandlerFunc) *binary.Server {
	t.Helper()
	front := httptest.NewServer(api)
	t.Cleanup(front.Close)
	path, _ := script(t, does)
	s, err := binary.Start(t.Context(), binary.Config{Path: path, Listen: []string{front.Listener.Addr().String(), ""}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Kill() }) // it may have ended
	return s
}

func TestAJobManagerThatLosesItsLeadershipIsArmedAgain(t *testing.T) {
	path, lives := script(t, "[ $(wc -l <$lives) -lt 4 ] || kill -9 $$\nexit 5\n")
	dying, err := binary.Start(t.Context(), binary.Config{Path: path})
	if err == nil {
		t.Fatal("a process that ends is ready")
	}
	w, tally := &world{options: &options{jobManagers: 2}}, &tally{hits: map[string]int{}}
	if err := w.dieAt(t.Context(), dying, &fault{failpoint: "manifest-written", hit: 7}, tally, nil); err != nil {
		t.Fatal(err)
	}
	said, err := os.ReadFile(lives)
	if want := "\n" + strings.Repeat("manifest-written:7\n", 3); err != nil || string(said) != want || tally.hits["manifest-written"] != 1 {
		t.Errorf("%v, hits %v, lives %q", err, tally.hits, said)
	}
}

func TestAJobManagerThatNeverComesToAFailpointIsGivenUp(t *testing.T) {
	for ends, lives := range map[string]int{
		"exit 1": 1, // it failed
		"exit 5": leaderTries,
	} {
		t.Run(ends, func(t *testing.T) {
			path, said := script(t, ends+"\n")
			dying, err := binary.Start(t.Context(), binary.Config{Path: path})
			if err == nil {
				t.Fatal("a process that ends is ready")
			}
			w, tally := &world{options: &options{jobManagers: 2}}, &tally{hits: map[string]int{}}
			err = w.dieAt(t.Context(), dying, &fault{failpoint: "manifest-written", hit: 7}, tally, nil)
			text, unread := os.ReadFile(said)
			if got := strings.Count(string(text), "manifest-written:7\n"); err == nil || unread != nil || got != lives || len(tally.hits) > 0 {
				t.Errorf("%v after %d lives, want %d; hits %v", err, got, lives, tally.hits)
			}
		})
	}
}

func TestAProcessThatIsKilledBecauseItIsNotReadyHasHitNoFailpoint(t *testing.T) {
	path, _ := script(t, "[ \"$WEIR_FAILPOINT\" ] || exit 1\nexec sleep 600\n")
	dying, err := binary.Start(t.Context(), binary.Config{Path: path})
	if err == nil {
		t.Fatal("a process that ends is ready")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	w, tally := &world{options: &options{jobManagers: 1}}, &tally{hits: map[string]int{}}
	err = w.dieAt(ctx, dying, &fault{failpoint: "manifest-written", hit: 7}, tally, nil)
	if !errors.Is(err, context.DeadlineExceeded) || len(tally.hits) > 0 {
		t.Errorf("%v, hits %v", err, tally.hits)
	}
}

func TestWhatFailsWithALeaderIsDoneAgainThroughTheNext(t *testing.T) {
	leader := ready(t, "exec sleep 600\n", func(http.ResponseWriter, *http.Request) {})
	w, tries := &world{options: &options{jobManagers: 2}, cluster: binary.Cluster{JobManagers: []*binary.Server{leader}}, server: leader}, 0
	err := w.withLeader(t.Context(), func() error {
		if tries++; tries == 1 {
			return errors.Join(errors.New("no answer"), syscall.Kill(leader.PID(), syscall.SIGTERM))
		}
		return nil
	})
	if err != nil || tries != 2 {
		t.Errorf("%v after %d tries", err, tries)
	}

	ctx, cancel := context.WithCancel(t.Context())
	refused := errors.New("refused")
	err = w.withLeader(ctx, func() error {
		tries++
		cancel() // it does not have to be waited for
		return refused
	})
	if !errors.Is(err, refused) || tries != 3 {
		t.Errorf("%v after %d tries, while the leader leads", err, tries)
	}
}

func TestAJobThatWasLostIsNotMadeAnew(t *testing.T) {
	server := ready(t, "[ \"$1\" != server ] || exec sleep 600\nexit 1\n", func(answer http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			http.NotFound(answer, r)
		}
	})
	w := &world{options: &options{jobManagers: 1}, server: server}
	if err := w.makeAnew(t.Context(), "saved"); !errors.Is(err, binary.ErrNotFound) {
		t.Errorf("make a job anew that is not there: %v", err)
	}
}

func TestAJobIsDeletedAgainWhenS3HasLostAWrite(t *testing.T) {
	server := ready(t, "case $1 in server) exec sleep 600 ;; delete) [ -e deleting ] || { touch deleting; exit 1; } ;; esac\n",
		func(answer http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(answer, `{"state":"running"}`)
		})
	w := &world{options: &options{jobManagers: 1, s3: true}, server: server, dir: t.TempDir()}
	if err := os.Mkdir(w.job(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := w.makeAnew(t.Context(), "saved"); err != nil {
		t.Error(err)
	}
}

func TestAProcessThatRunsOnHasNotPanicked(t *testing.T) {
	server := ready(t, "exec sleep 600\n", func(http.ResponseWriter, *http.Request) {})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := panicked(ctx, server); !errors.Is(err, context.Canceled) || errors.Is(err, errPanic) {
		t.Error(err)
	}
}
