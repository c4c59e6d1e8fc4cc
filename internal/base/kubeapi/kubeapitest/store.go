// Package kubeapitest is an in-memory Kubernetes API for tests that run under testing/synctest. It
// models resource versions and equality selectors, but no validation, RBAC or graceful deletion.
package kubeapitest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

// Object is a stored object of any kind.
type Object struct {
	Metadata kubeapi.Metadata `json:"metadata"`
	Spec     json.RawMessage  `json:"spec,omitempty"`
	Status   json.RawMessage  `json:"status,omitempty"`
	Template json.RawMessage  `json:"template,omitempty"`
}

// Store holds the objects.
type Store struct {
	mu      sync.Mutex
	objects map[string]Object // by URL path
	created map[string]int    // by name
	version int
}

// New returns an empty store.
func New() *Store { return &Store{objects: map[string]Object{}, created: map[string]int{}} }

// Client returns a client that calls the store directly.
func (s *Store) Client() *kubeapi.Client { return &kubeapi.Client{Namespace: "test", Transport: s} }

// Created returns the number of objects that were ever created with a name.
func (s *Store) Created(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.created[name]
}

// RoundTrip serves a request.
func (s *Store) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	var in Object
	if r.Method != http.MethodGet {
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return nil, err
		}
	}
	status, out := s.serve(r, in)
	w := httptest.NewRecorder()
	w.WriteHeader(status)
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

func (s *Store) serve(r *http.Request, in Object) (int, any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := r.URL.Path
	if label, value, ok := strings.Cut(r.URL.Query().Get("labelSelector"), "="); ok {
		items := []Object{}
		for at, object := range s.objects {
			if path.Dir(at) == key && object.Metadata.Labels[label] == value {
				items = append(items, object)
			}
		}
		return http.StatusOK, map[string]any{"items": items}
	}
	if r.Method == http.MethodPost {
		key += "/" + in.Metadata.Name
	}
	stored, exists := s.objects[key]
	switch {
	case r.Method == http.MethodPost && !exists:
		s.created[in.Metadata.Name]++
		in.Metadata.UID = "uid-" + strconv.Itoa(s.version)
	case !exists:
		return http.StatusNotFound, nil
	case r.Method == http.MethodGet:
		return http.StatusOK, stored
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		return http.StatusOK, stored
	case r.Method == http.MethodPost || in.Metadata.ResourceVersion != stored.Metadata.ResourceVersion:
		return http.StatusConflict, nil
	}
	s.version++
	in.Metadata.ResourceVersion = strconv.Itoa(s.version)
	s.objects[key] = in
	return http.StatusOK, in
}
