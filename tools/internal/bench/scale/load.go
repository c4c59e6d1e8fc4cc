package scale

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// Keys is the number of keys that the load writes in turn.
	Keys = 1024
	// valueBytes exceeds what each of 8 TaskManagers may store in a manifest.
	valueBytes = 9 << 10
	// rate is in requests per second.
	rate        = 160
	maxInFlight = 400
	// probeKey is an additional key, so that a probe never waits for a request of the load.
	probeKey   = Keys
	probePause = 10 * time.Millisecond
)

// Load writes numbered versions of each key's value. Every response names the previous version, so
// a lost write is detected even if the key is overwritten later.
type Load struct {
	url    string
	client *http.Client
	keys   [Keys + 1]struct {
		sync.Mutex
		version uint64 // the last one acknowledged
		inDoubt bool   // the next one may have been written
	}

	mu        sync.Mutex // guards the fields below
	latencies []time.Duration
	failed    int
	wrong     error
}

// NewLoad returns a load for the API at url.
func NewLoad(url string) *Load {
	return &Load{url: url + "/in/scale/put/", client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: maxInFlight}}}
}

// valueOf returns a version's number, followed by incompressible bytes. Version 0 is empty.
func valueOf(key int, version uint64) []byte {
	if version == 0 {
		return nil
	}
	value := binary.BigEndian.AppendUint64(make([]byte, 0, valueBytes), version)
	for random := rand.NewPCG(uint64(key), version); len(value) < valueBytes; {
		value = binary.BigEndian.AppendUint64(value, random.Uint64())
	}
	return value
}

func (l *Load) post(ctx context.Context, key int, body []byte) (reply []byte, checkpoint uint64, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, l.url+strconv.Itoa(key), bytes.NewReader(body))
	if err != nil {
		return nil, 0, err
	}
	response, err := l.client.Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close() // it was only read
	if reply, err = io.ReadAll(response.Body); err != nil {
		return nil, 0, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, 0, fmt.Errorf("key %d: %s: %s", key, response.Status, reply)
	}
	checkpoint, err = strconv.ParseUint(response.Header.Get("Weir-Epoch"), 10, 64)
	return reply, checkpoint, err
}

// Put writes a key's next version and returns the checkpoint that committed it.
func (l *Load) Put(ctx context.Context, key int) (uint64, error) {
	k := &l.keys[key]
	k.Lock()
	defer k.Unlock()
	reply, checkpoint, err := l.post(ctx, key, valueOf(key, k.version+1))
	if err != nil {
		k.inDoubt = true
		return 0, err
	}
	replaced := func(version uint64) bool { return bytes.Equal(reply, binary.BigEndian.AppendUint64(nil, version)) }
	if !replaced(k.version) && !(k.inDoubt && replaced(k.version+1)) {
		l.mu.Lock()
		l.wrong = fmt.Errorf("key %d had version %#x after version %d was acknowledged", key, reply, k.version)
		l.mu.Unlock()
	}
	k.version, k.inDoubt = k.version+1, false
	return checkpoint, nil
}

// Probe repeats a write until it succeeds, and returns the checkpoint that committed it.
func (l *Load) Probe(ctx context.Context) (uint64, error) {
	for {
		checkpoint, err := l.Put(ctx, probeKey)
		if err == nil || ctx.Err() != nil {
			return checkpoint, err
		}
		time.Sleep(probePause)
	}
}

func (l *Load) eachKey(do func(key int) error) error {
	var group errgroup.Group
	group.SetLimit(maxInFlight)
	for key := range len(l.keys) {
		group.Go(func() error { return do(key) })
	}
	return group.Wait()
}

// Fill writes every key once.
func (l *Load) Fill(ctx context.Context) error {
	return l.eachKey(func(key int) error { _, err := l.Put(ctx, key); return err })
}

// Start sends requests on a fixed schedule. stop waits for those in flight, and may be called again.
func (l *Load) Start(ctx context.Context) (stop func()) {
	sending, cancel := context.WithCancel(ctx)
	var group errgroup.Group
	group.SetLimit(maxInFlight + 1)
	group.Go(func() error {
		for i, began := 0, time.Now(); sending.Err() == nil; i++ {
			due := began.Add(time.Duration(i) * time.Second / rate)
			time.Sleep(time.Until(due))
			if !group.TryGo(func() error { _, err := l.Put(ctx, i%Keys); l.record(due, err == nil); return nil }) {
				l.record(due, false)
			}
		}
		return nil
	})
	return func() { cancel(); _ = group.Wait() } // failures are counted instead
}

func (l *Load) record(due time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ok {
		l.latencies = append(l.latencies, time.Since(due))
	} else {
		l.failed++
	}
}

// Take returns the sorted latencies, and the number of failed or unsent requests, since the last call.
func (l *Load) Take() (latencies []time.Duration, failed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	latencies, failed, l.latencies, l.failed = l.latencies, l.failed, nil, 0
	slices.Sort(latencies)
	return latencies, failed
}

// Verify compares every value with the last acknowledged write. The load must have stopped.
func (l *Load) Verify(ctx context.Context) error {
	if l.wrong != nil {
		return l.wrong
	}
	return l.eachKey(func(key int) error {
		k := &l.keys[key]
		got, _, err := l.post(ctx, key, nil)
		if err != nil || bytes.Equal(got, valueOf(key, k.version)) || k.inDoubt && bytes.Equal(got, valueOf(key, k.version+1)) {
			return err
		}
		return fmt.Errorf("key %d holds %d bytes that start with %.8x, want version %d", key, len(got), got, k.version)
	})
}
