// Package enduser applies a job's HTTP policy to requests: tokens, access rules, allowed origins and
// rate limits. [router.PolicyCheck] explains how cached policies stay current.
package enduser

import (
	"encoding/json"
	"fmt"
	"maps"
	"sync"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
)

// maxFunctions bounds the cache, because a wildcard of remote functions matches any number of names.
const maxFunctions = 1 << 16

// Cache holds the policies that a process has learned. It is safe for concurrent use.
type Cache struct {
	config access.EndUserConfig

	mu         sync.RWMutex
	byFunction map[function]string // the job's name
	byJob      map[string]*Policy
}

type function struct{ namespace, name string }

// NewCache returns an empty cache.
func NewCache(config access.EndUserConfig) *Cache {
	return &Cache{config: config, byFunction: map[function]string{}, byJob: map[string]*Policy{}}
}

// Get returns the last known policy for the function of a call, or nil. c may be nil.
func (c *Cache) Get(call *router.Call) *Policy {
	if c == nil {
		return nil
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.byJob[c.byFunction[function{call.Namespace, call.Type}]]
}

// Learn records and returns the policy for the function of a call. If encoded is empty, the function
// has none.
func (c *Cache) Learn(call *router.Call, encoded []byte) (*Policy, error) {
	key := function{call.Namespace, call.Type}
	if len(encoded) == 0 {
		c.forget(key)
		return nil, nil
	}
	var spec router.Policy
	if err := json.Unmarshal(encoded, &spec); err != nil {
		return nil, fmt.Errorf("decode the policy of %s: %w", call.Type, err)
	}
	digest := router.PolicyDigest(encoded)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.byFunction) >= maxFunctions {
		clear(c.byFunction)
	}
	c.byFunction[key] = spec.Job
	if last := c.byJob[spec.Job]; last.Digest() != digest {
		c.byJob[spec.Job] = newPolicy(c.config, spec, digest, last)
	}
	return c.byJob[spec.Job], nil
}

// forget removes a function, and its job's policy if no other function uses it.
func (c *Cache) forget(key function) {
	c.mu.Lock()
	defer c.mu.Unlock()
	job, known := c.byFunction[key]
	if !known {
		return
	}
	delete(c.byFunction, key)
	for other := range maps.Values(c.byFunction) {
		if other == job {
			return
		}
	}
	delete(c.byJob, job)
}
