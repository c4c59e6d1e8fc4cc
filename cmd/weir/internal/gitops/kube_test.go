package gitops

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

// object is a custom resource as fakeKube stores it.
type object struct {
	Metadata kubeapi.Metadata `json:"metadata"`
	Spec     json.RawMessage  `json:"spec"`
	Status   status           `json:"status"`
}

type event struct {
	Type   string
	Object object
	kind   kubeapi.Resource
}

// fakeKube models generations, resource versions, finalizers and watches. The tests in
// tools/internal/e2e use a real API server.
type fakeKube struct {
	mu       sync.Mutex
	objects  map[string]object // by idOf
	events   []event           // a resource version is a number of events
	changed  chan struct{}     // closed and replaced at each event
	requests int               // except watches
	warnings []string          // the reasons of the created Event objects
	removing bool              // the definition is being deleted
	failing  func(*http.Request) bool
}

func idOf(kind kubeapi.Resource, namespace, name string) string {
	return path.Join(string(kind), namespace, name)
}

// edit changes or creates an object.
func (k *fakeKube) edit(kind kubeapi.Resource, namespace, name string, change func(*object)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	o, exists := k.objects[idOf(kind, namespace, name)]
	if !exists {
		o.Metadata = kubeapi.Metadata{Namespace: namespace, Name: name, UID: strconv.Itoa(len(k.events))}
	}
	change(&o)
	k.store(kind, o)
}

func (k *fakeKube) store(kind kubeapi.Resource, o object) object {
	id, what := idOf(kind, o.Metadata.Namespace, o.Metadata.Name), "MODIFIED"
	if old := k.objects[id]; string(old.Spec) != string(o.Spec) || old.Metadata.DeletionTimestamp != o.Metadata.DeletionTimestamp {
		o.Metadata.Generation++
	}
	o.Metadata.ResourceVersion = strconv.Itoa(len(k.events) + 1)
	k.objects[id] = o
	if o.Metadata.DeletionTimestamp != "" && len(o.Metadata.Finalizers) == 0 {
		what = "DELETED"
		delete(k.objects, id)
	}
	k.events = append(k.events, event{what, o, kind})
	close(k.changed)
	k.changed = make(chan struct{})
	return o
}

func (k *fakeKube) locked(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
}

func (k *fakeKube) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if strings.HasSuffix(r.URL.Path, "/events") {
		var e struct{ Reason string }
		err := json.NewDecoder(r.Body).Decode(&e)
		k.locked(func() { k.warnings = append(k.warnings, e.Reason) })
		return &http.Response{StatusCode: http.StatusCreated, Body: http.NoBody}, err
	}
	parts, namespace := strings.Split(r.URL.Path, "/")[4:], ""
	if parts[0] == "namespaces" {
		namespace, parts = parts[1], parts[2:]
	}
	kind := kubeapi.Resource(parts[0])
	if r.URL.Query().Has("watch") {
		body, w := io.Pipe()
		go k.watch(r, kind, w)
		return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
	}
	w := httptest.NewRecorder()
	code, out := k.serve(r, kind, namespace, parts[1:])
	w.WriteHeader(code)
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

func (k *fakeKube) watch(r *http.Request, kind kubeapi.Resource, w *io.PipeWriter) {
	next, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	seconds, _ := strconv.Atoi(r.URL.Query().Get("timeoutSeconds"))
	defer w.Close()
	for timeout := time.After(time.Duration(seconds) * time.Second); ; {
		k.mu.Lock()
		events, changed := k.events[next:], k.changed
		k.mu.Unlock()
		next += len(events)
		for _, e := range events {
			if e.kind == kind && json.NewEncoder(w).Encode(e) != nil {
				return
			}
		}
		select {
		case <-changed:
		case <-timeout:
			return
		case <-r.Context().Done():
			return
		}
	}
}

func (k *fakeKube) serve(r *http.Request, kind kubeapi.Resource, namespace string, rest []string) (int, any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.requests++
	switch {
	case k.failing != nil && k.failing(r):
		return http.StatusServiceUnavailable, nil
	case kind == kubeapi.Definitions && k.removing:
		return http.StatusOK, object{Metadata: kubeapi.Metadata{DeletionTimestamp: "now"}}
	case kind == kubeapi.Definitions:
		return http.StatusOK, object{}
	case len(rest) == 0:
		var items []object
		for id, o := range k.objects {
			if strings.HasPrefix(id, string(kind)) {
				items = append(items, o)
			}
		}
		return http.StatusOK, map[string]any{"metadata": kubeapi.Metadata{ResourceVersion: strconv.Itoa(len(k.events))}, "items": items}
	}
	o, exists := k.objects[idOf(kind, namespace, rest[0])]
	var patch [2]struct{ Value json.RawMessage }
	switch {
	case !exists:
		return http.StatusNotFound, nil
	case r.Method == http.MethodGet:
		return http.StatusOK, o
	case json.NewDecoder(r.Body).Decode(&patch) != nil || string(patch[0].Value) != strconv.Quote(o.Metadata.ResourceVersion):
		return http.StatusConflict, nil
	}
	var field any = &o.Status
	if len(rest) == 1 {
		o.Metadata.Finalizers, field = nil, &o.Metadata.Finalizers
	} else {
		o.Status = status{}
	}
	if json.Unmarshal(patch[1].Value, field) != nil {
		return http.StatusUnprocessableEntity, nil
	}
	return http.StatusOK, k.store(kind, o)
}
