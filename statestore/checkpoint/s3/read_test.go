package s3

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"
)

func TestReadAtReturnsAnyRangeInFewRequests(t *testing.T) {
	const size = maxRead + 3*tailBytes
	content, requests := make([]byte, size), 0
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	s := storageOver(func(w http.ResponseWriter, r *http.Request) {
		requests++
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	})
	f, err := s.Open(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, read := range []struct{ at, n, requests int }{
		{5, 10, 1}, {100, 10, 0}, {tailBytes + 9, directBytes, 1}, {0, size, 2}, {1, maxRead + 1, 2},
		{size - 2*tailBytes, 3 * tailBytes, 1}, {size - tailBytes, tailBytes, 0}, {size, directBytes, 0},
	} {
		b, want := make([]byte, read.n), content[read.at:min(read.at+read.n, size)]
		requests = 0
		n, err := f.ReadAt(b, int64(read.at))
		if !bytes.Equal(b[:n], want) || errors.Is(err, io.EOF) != (n < read.n) || requests != read.requests {
			t.Errorf("%+v: %d bytes in %d requests, error %v", read, n, requests, err)
		}
	}
}
