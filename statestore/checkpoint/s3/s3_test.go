package s3_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/s3"
)

func TestAnAddressIsABucketAndAPrefix(t *testing.T) {
	for address, want := range map[string][2]string{
		"s3://bucket": {"bucket", ""}, "s3://bucket/": {"bucket", ""}, "s3://bucket/a/b": {"bucket", "a/b"}, "s3://bucket/a/": {"bucket", "a"},
	} {
		if bucket, prefix, err := s3.Parse(address); err != nil || bucket != want[0] || prefix != want[1] {
			t.Errorf("%s: %q %q %v", address, bucket, prefix, err)
		}
	}
	for _, address := range []string{"", "bucket", "s3://", "s3:///a", "gs://bucket", "s3://bucket//a", "s3://bucket/../a", "s3://bucket/.a", "s3://key:secret@bucket/a", "s3://bucket/a?secret"} {
		if _, _, err := s3.Parse(address); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

const tokenHeader = "X-Amz-Meta-Weir-Write"

// script returns a storage on a scripted server. The tests with the e2e tag use a real one.
func script(t *testing.T, answer http.HandlerFunc) *s3.Storage {
	t.Helper()
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_CONFIG_FILE": "/dev/null", "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
	} {
		t.Setenv(name, value)
	}
	var probe atomic.Pointer[string] // token of the first single-part write, which wins
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // fails only if the client has gone
		r.Body = io.NopCloser(bytes.NewReader(body))
		token := r.Header.Get(tokenHeader)
		switch query := r.URL.Query(); {
		case !strings.Contains(r.URL.Path, "/.weir-probe-"):
			answer(w, r)
		case query.Has("uploads"):
			_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case query.Has("partNumber"), r.Method == http.MethodDelete:
			w.Header().Set("ETag", "1")
		case r.Method == http.MethodHead:
			w.Header().Set(tokenHeader, *probe.Load())
		case r.Method == http.MethodPost, !probe.CompareAndSwap(nil, &token):
			w.WriteHeader(http.StatusPreconditionFailed)
		}
	}))
	t.Cleanup(server.Close)
	s, err := s3.Open(t.Context(), s3.Config{Bucket: "bucket", Endpoint: server.URL, PathStyle: true})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestWhoseTheObjectIsDecidesWhatAWriteIsTold(t *testing.T) {
	cut := func(http.ResponseWriter) { panic(http.ErrAbortHandler) }
	status := func(code int) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) { w.WriteHeader(code) }
	}
	for _, test := range []struct {
		name   string
		answer func(http.ResponseWriter) // to the first write; the next succeeds
		there  string                    // the stored token: "own", another writer's, or none
		writes int64
		want   error // nil, ErrExists, or errUnclear
	}{
		{"no answer, and it is there", cut, "own", 1, nil},
		{"no answer, and another's is there", cut, "other", 1, checkpoint.ErrExists},
		{"no answer, and nothing is there", cut, "", 1, errUnclear},
		{"a gateway's answer, and nothing is there", status(http.StatusGatewayTimeout), "", 1, errUnclear},
		{"taken by itself, as something sent it twice", status(http.StatusPreconditionFailed), "own", 1, nil},
		{"taken by another", status(http.StatusPreconditionFailed), "other", 1, checkpoint.ErrExists},
		{"taken, and nothing is there", status(http.StatusPreconditionFailed), "", 1, errUnclear},
		{"a server that is busy", status(http.StatusServiceUnavailable), "", 2, nil},
		{"a server that forbids it", status(http.StatusForbidden), "", 1, errUnclear},
	} {
		t.Run(test.name, func(t *testing.T) {
			var writes atomic.Int64
			var token atomic.Value
			s := script(t, func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method == http.MethodHead && test.there == "":
					w.WriteHeader(http.StatusNotFound)
				case r.Method == http.MethodHead && test.there == "own":
					w.Header().Set(tokenHeader, token.Load().(string))
				case r.Method == http.MethodHead:
					w.Header().Set(tokenHeader, test.there)
				case writes.Add(1) == 1:
					token.Store(r.Header.Get(tokenHeader))
					test.answer(w)
				}
			})
			err := s.Create(t.Context(), "a", func(w io.Writer) error { _, err := io.WriteString(w, "content"); return err })
			if test.want == errUnclear {
				if err == nil || errors.Is(err, checkpoint.ErrExists) {
					t.Errorf("%v", err)
				}
			} else if !errors.Is(err, test.want) {
				t.Errorf("%v, want %v", err, test.want)
			}
			if writes.Load() != test.writes {
				t.Errorf("written %d times, want %d", writes.Load(), test.writes)
			}
		})
	}
}

// errUnclear stands for every error but ErrExists.
var errUnclear = errors.New("any other")

func TestAWriteOverAConnectionThatTheServerClosesIsSentAgain(t *testing.T) {
	var writes atomic.Int64
	s := script(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		writes.Add(1)
		w.Header().Set("Content-Length", "0")
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		panic(http.ErrAbortHandler) // after a complete response, while the next request may be in flight
	})
	const files = 100
	for n := range files {
		if err := s.Create(t.Context(), fmt.Sprint("a-", n), func(w io.Writer) error { _, err := io.WriteString(w, "content"); return err }); err != nil {
			t.Fatal(err)
		}
	}
	if writes.Load() != files {
		t.Errorf("%d files were written %d times", files, writes.Load())
	}
}

// Deferring a manifest's deletion past later ones would leave a gap in the log after a crash.
func TestASmallFileIsRemovedAtOnceWhileItIsRead(t *testing.T) {
	want := strings.Repeat("0123456789", 50_000)
	var removed atomic.Bool
	s := script(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete:
			removed.Store(true)
		case removed.Load():
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		default:
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(want))
		}
	})
	f, err := s.Open(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), "a"); err != nil || !removed.Load() {
		t.Errorf("it is removed: %v, %v", removed.Load(), err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size())); err != nil || string(got) != want {
		t.Errorf("read %d bytes of %d, or others: %v", len(got), len(want), err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
	if _, err := s.Open(t.Context(), "a"); !errors.Is(err, checkpoint.ErrNotExist) {
		t.Errorf("opened again: %v", err)
	}
}
