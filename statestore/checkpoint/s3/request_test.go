package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestA404FromAProxyIsRetried(t *testing.T) {
	content := strings.Repeat("x", 2*tailBytes)
	for _, page := range []string{"", "404 page not found\n", "<html><body><h1>Not Found</h1></body></html>"} {
		synctest.Test(t, func(t *testing.T) {
			var served []string
			routed := true
			s := storageOver(func(w http.ResponseWriter, r *http.Request) {
				if routed = !routed; !routed {
					w.WriteHeader(http.StatusNotFound)
					fmt.Fprint(w, page)
					return
				}
				if served = append(served, r.Method); r.Header.Get("Range") != "" {
					http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
				}
			})
			f, err := s.Open(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			_, readErr := f.ReadAt(make([]byte, 1), 0)
			_, listErr := s.List(t.Context(), "")
			err = errors.Join(readErr, listErr, f.Close(), s.Delete(t.Context(), "a"),
				s.Create(t.Context(), "b", func(io.Writer) error { return nil }))
			if want := []string{"GET", "GET", "GET", "DELETE", "PUT"}; err != nil || !slices.Equal(served, want) {
				t.Errorf("page %q: served %v, want %v; error %v", page, served, want, err)
			}
		})
	}
}

func TestOnlyNoSuchKeyMeansThatAFileIsMissing(t *testing.T) {
	for _, code := range []string{"NoSuchKey", "NoSuchBucket", ""} {
		synctest.Test(t, func(t *testing.T) {
			s := storageOver(func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, "<Error><Code>"+code+"</Code></Error>", http.StatusNotFound)
			})
			if _, err := s.Open(t.Context(), "a"); err == nil || errors.Is(err, checkpoint.ErrNotExist) != (code == "NoSuchKey") {
				t.Errorf("code %q: %v", code, err)
			}
		})
	}
}

// Time is virtual here, so it counts consecutive round trips.
func TestASweepDeletesFilesConcurrentlyAndRetriesFailures(t *testing.T) {
	const files, roundTrip = 256, 20 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		objects, denied := map[string]bool{}, "snapshot-100"
		log := checkpoint.OpenLog(storageOver(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(roundTrip)
			mu.Lock()
			defer mu.Unlock()
			switch name := path.Base(r.URL.Path); {
			case name == denied:
				w.WriteHeader(http.StatusForbidden)
			case r.Method == http.MethodDelete:
				delete(objects, name)
			default:
				fmt.Fprint(w, "<ListBucketResult>")
				for name := range objects {
					fmt.Fprintf(w, "<Contents><Key>job/%s</Key></Contents>", name)
				}
				fmt.Fprint(w, "</ListBucketResult>")
			}
		}), "job")
		if _, err := log.Latest(t.Context()); err != nil {
			t.Fatal(err)
		}
		for n := range files {
			objects[fmt.Sprint("snapshot-", n)] = true
		}
		if err := log.Reclaim(t.Context(), func(string) bool { return true }); err != nil {
			t.Fatal(err)
		}
		began, inUse := time.Now(), func(name string) bool { return name == "job/snapshot-7" }
		if log.Sweep(t.Context(), 0, inUse) == nil {
			t.Error("a denied deletion was not reported")
		}
		denied = ""
		if err := log.Sweep(t.Context(), 0, inUse); err != nil || len(objects) != 1 || !objects["snapshot-7"] {
			t.Errorf("objects left: %v, error %v", objects, err)
		}
		if trips := int(time.Since(began) / roundTrip); trips > 8 {
			t.Errorf("deleting %d files took %d round trips", files, trips)
		}
	})
}

func TestThrottlingByKMSIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		codes := []string{"ThrottlingException", "KMS.ThrottlingException"}
		s := storageOver(func(w http.ResponseWriter, _ *http.Request) {
			if len(codes) > 0 {
				http.Error(w, "<Error><Code>"+codes[0]+"</Code></Error>", http.StatusBadRequest)
				codes = codes[1:]
			}
		})
		if err := s.Create(t.Context(), "a", func(io.Writer) error { return nil }); err != nil || len(codes) > 0 {
			t.Errorf("error %v, unused responses %v", err, codes)
		}
	})
}

func TestADirectoryBucketIsListedByDirectory(t *testing.T) {
	s := storageOver(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("prefix") != "job/" {
			http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
			return
		}
		fmt.Fprint(w, "<ListBucketResult><Contents><Key>job/m-1</Key></Contents><Contents><Key>job/other</Key></Contents></ListBucketResult>")
	})
	s.bucket = "bucket--use1-az4--x-s3"
	s.client = sdk.New(s.client.Options(), func(o *sdk.Options) { o.DisableS3ExpressSessionAuth = new(true) })
	if names, err := s.List(t.Context(), "job/m-"); err != nil || !slices.Equal(names, []string{"job/m-1"}) {
		t.Errorf("got %v, error %v", names, err)
	}
}
