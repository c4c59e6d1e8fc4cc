package scale

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"testing"
)

// store behaves like the guest.
type store struct {
	sync.Mutex
	values map[string][]byte
}

func (s *store) RoundTrip(r *http.Request) (*http.Response, error) {
	s.Lock()
	defer s.Unlock()
	body, err := io.ReadAll(r.Body)
	key, w := path.Base(r.URL.Path), httptest.NewRecorder()
	reply := s.values[key]
	if len(body) > 0 {
		s.values[key], reply = body, append(reply, make([]byte, 8)...)[:8]
	}
	w.Header().Set("Weir-Epoch", "1")
	w.Body.Write(reply)
	return w.Result(), err
}

func TestVerifyDetectsLostAndCorruptWrites(t *testing.T) {
	for name, damage := range map[string]func(*store){
		"intact":               func(*store) {},
		"lost":                 func(s *store) { delete(s.values, "1") },
		"lost and overwritten": func(s *store) { delete(s.values, "2") },
		"corrupt":              func(s *store) { s.values["1"][100]++ },
	} {
		s, l := &store{values: map[string][]byte{}}, NewLoad("http://localhost")
		l.client.Transport = s
		if err := l.Fill(t.Context()); err != nil {
			t.Fatal(err)
		}
		damage(s)
		if _, err := l.Put(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		if err := l.Verify(t.Context()); (err == nil) != (name == "intact") {
			t.Errorf("%s: Verify returned %v", name, err)
		}
	}
}
