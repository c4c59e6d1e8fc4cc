package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// server handles requests without a network, for which synctest time would not wait.
type server http.HandlerFunc

func (s server) Do(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			return nil, err
		}
	}
	w := httptest.NewRecorder()
	s(w, r)
	return w.Result(), nil
}

// storageOver returns a storage whose requests go to a handler.
func storageOver(answer server) *Storage {
	return &Storage{bucket: "bucket", timeout: attemptTimeout, client: sdk.New(sdk.Options{
		Region: otherRegion, Retryer: aws.NopRetryer{},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"}, nil
		}),
		HTTPClient: answer,
	})}
}

const tokenHeader = "X-Amz-Meta-Weir-Write"

func TestAnotherWritersFileMayBeSeenALittleLaterThanItsName(t *testing.T) {
	expectALateFile(t, http.StatusPreconditionFailed)
	expectALateFile(t, http.StatusBadGateway) // a proxy has lost that response
}

func expectALateFile(t *testing.T, status int) {
	synctest.Test(t, func(t *testing.T) {
		taken := time.Now()
		s := storageOver(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method != http.MethodHead:
				w.WriteHeader(status)
			case time.Since(taken) < visible/2:
				w.WriteHeader(http.StatusNotFound)
			default:
				w.Header().Set(tokenHeader, "other")
			}
		})
		if err := s.Create(t.Context(), "a", func(io.Writer) error { return nil }); !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("status %d: error %v", status, err)
		}
	})
}

func TestALargeFileIsLookedForAsLongAsTheServerMayPutItTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var token string
		var asked time.Time
		s := storageOver(func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case query.Has("uploads"):
				token = r.Header.Get(tokenHeader)
				_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case query.Has("partNumber"):
				w.Header().Set("ETag", "1")
			case r.Method == http.MethodPost:
				asked = time.Now()
				time.Sleep(attemptTimeout / 2)
				w.WriteHeader(http.StatusGatewayTimeout) // the server is still working
			case r.Method == http.MethodHead && time.Since(asked) < attemptTimeout:
				w.WriteHeader(http.StatusNotFound)
			case r.Method == http.MethodHead:
				w.Header().Set(tokenHeader, token)
			case r.Method == http.MethodDelete:
				t.Error("its parts are removed")
			}
		})
		large := make([]byte, 20<<20)
		if err := s.Create(t.Context(), "a", func(w io.Writer) error { _, err := w.Write(large); return err }); err != nil {
			t.Error(err)
		}
	})
}

func TestAnUploadIsNotCompletedAgainAfterAConflict(t *testing.T) {
	for _, head := range []int{http.StatusOK, http.StatusNotFound} {
		synctest.Test(t, func(t *testing.T) {
			var completions, aborts int
			s := storageOver(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Query().Has("uploads"):
					_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
				case r.Method == http.MethodPost:
					completions++
					w.WriteHeader(http.StatusConflict)
					_, _ = io.WriteString(w, "<Error><Code>ConditionalRequestConflict</Code></Error>")
				case r.Method == http.MethodHead:
					w.WriteHeader(head)
				case r.Method == http.MethodDelete:
					aborts++
				}
			})
			err := s.Create(t.Context(), "a", func(w io.Writer) error { _, err := w.Write(make([]byte, partBytes+1)); return err })
			taken := head == http.StatusOK
			if completions != 1 || aborts != 1 || errors.Is(err, checkpoint.ErrExists) != taken || temporary(err) == taken {
				t.Errorf("HEAD %d: %d completions, %d aborts, error %v", head, completions, aborts, err)
			}
		})
	}
}

func TestOnlyGoogleCloudStorageGetsAHint(t *testing.T) {
	for endpoint, want := range map[string]bool{"https://storage.googleapis.com:443/": true, "http://localhost:9000": false, "": false} {
		if got := serviceHint(endpoint); (got != "") != want {
			t.Errorf("%q: hint %q", endpoint, got)
		}
	}
}
