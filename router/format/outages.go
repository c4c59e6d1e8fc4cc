package format

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/httptime"
	"github.com/weir-run/weir/router/internal/registry"
)

const (
	maxRetryAfter   = 5 * time.Minute
	maxCacheEntries = 10_000
	maxCacheBytes   = 32 << 20
)

// RegistryCache carries the jobs of a process through outages and rate limits of their registries.
// It honors Retry-After for all of them, and repeats an earlier response only while the registry
// gives none, because a registry that was reset assigns the same IDs to other schemas. Clients with
// different credentials share nothing. The zero value is ready to use.
type RegistryCache struct {
	mu      sync.Mutex
	entries map[digest]cacheEntry
	bytes   int
}

type digest [sha256.Size]byte

// cacheEntry is the last response to a request, or the rate limit of a client.
type cacheEntry struct {
	body      []byte
	status    int
	notBefore time.Time
}

func digestOf(parts ...any) digest {
	text, _ := json.Marshal(parts) // only strings, bytes and plain structs
	return sha256.Sum256(text)
}

func (c *RegistryCache) get(key digest) cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[key]
}

func (c *RegistryCache) put(key digest, entry cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[digest]cacheEntry{}
	}
	c.bytes += len(entry.body) - len(c.entries[key].body)
	delete(c.entries, key)
	for victim, old := range c.entries { // in random order
		if len(c.entries) < maxCacheEntries && c.bytes <= maxCacheBytes {
			break
		}
		c.bytes -= len(old.body)
		delete(c.entries, victim)
	}
	if entry.status != 0 {
		c.entries[key] = entry
	}
}

// cachingTransport applies a RegistryCache to the requests of one client.
type cachingTransport struct {
	cache *RegistryCache
	spec  functions.Registry
	next  http.RoundTripper
}

func (t *cachingTransport) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	var body []byte
	if r.Body != nil {
		defer r.Body.Close()
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		r = r.Clone(r.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	client := digestOf(t.spec, r.Header.Get("Authorization"))
	request := digestOf(client, r.Method, r.URL.String(), body)
	result, err := t.send(r, client)
	switch isPing := strings.HasSuffix(r.URL.Path, "/schemas/types"); {
	case err != nil || registry.Transient(result.status):
		if earlier := t.cache.get(request); earlier.status != 0 {
			result = earlier
		} else if err != nil {
			return nil, err
		}
	case result.status == http.StatusOK && !isPing:
		t.cache.put(request, result)
	default:
		t.cache.put(request, cacheEntry{})
	}
	return &http.Response{StatusCode: result.status, Body: io.NopCloser(bytes.NewReader(result.body)), Request: r}, nil
}

func (t *cachingTransport) send(r *http.Request, client digest) (cacheEntry, error) {
	if limit := t.cache.get(client); time.Now().Before(limit.notBefore) {
		return cacheEntry{}, fmt.Errorf("it returned HTTP %d and asked to wait until %s", limit.status, limit.notBefore.UTC().Format(time.RFC3339))
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return cacheEntry{}, err
	}
	defer response.Body.Close()
	if wait, _ := httptime.RetryAfter(response.Header.Get("Retry-After"), time.Now()); wait > 0 && registry.Transient(response.StatusCode) {
		t.cache.put(client, cacheEntry{status: response.StatusCode, notBefore: time.Now().Add(min(wait, maxRetryAfter))})
	}
	body, err := io.ReadAll(response.Body)
	return cacheEntry{body: body, status: response.StatusCode}, err
}
