package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/weir-run/weir/tools/internal/e2e/growth"
)

var (
	residentMemory = growth.Figure{Name: "resident memory, MiB", Unit: 1 << 20, Floor: 128 << 20}
	liveHeap       = growth.Figure{Name: "live Go heap, MiB", Unit: 1 << 20, Floor: 32 << 20}
	goroutines     = growth.Figure{Name: "goroutines", Unit: 1, Floor: 100}
	openFiles      = growth.Figure{Name: "open files", Unit: 1, Floor: 64}
	diskBytes      = growth.Figure{Name: "disk, MiB", Unit: 1 << 20, Floor: 32 << 20}
	diskFiles      = growth.Figure{Name: "stored files and folders", Unit: 1, Floor: 200}
	stateValues    = growth.Figure{Name: "state values", Unit: 1, Floor: 1000}

	// A job merges 32 MiB of deltas before it writes a base without the deleted and expired values.
	compactedBytes = growth.Figure{Name: "compacted files, MiB", Unit: 1 << 20, Floor: 32 << 20, Limit: 48 << 20}

	// A process prepares a module once for each namespace, when one of its jobs first runs there. The small
	// jobs take longer than the warm-up to reach every TaskManager. The limit allows two for each of them.
	preparedModules = growth.Figure{Name: "prepared modules", Unit: 1, Floor: 100, Limit: 2 * fleetSize}
)

// processFigures finds figures in a process's metrics and heap profile.
var processFigures = map[growth.Figure]*regexp.Regexp{
	residentMemory: regexp.MustCompile(`\nprocess_memory_usage_bytes\b.* (\S+)`),
	goroutines:     regexp.MustCompile(`\ngo_goroutine_count\b.* (\S+)`),
	openFiles:      regexp.MustCompile(`\nprocess_unix_file_descriptor_count\b.* (\S+)`),
	liveHeap:       regexp.MustCompile(`\n# HeapAlloc = (\d+)`),
}

type measurement map[growth.Figure]int64

// measureNode leaves out the live heap if the process profiles its heap. Only the text form of the
// profile has that figure, and printing every stack takes longer than a request may.
func measureNode(ctx context.Context, n *node, token string, profiled bool) (measurement, error) {
	heapPath := "heap?gc=1&debug=1"
	if profiled {
		heapPath = "heap?gc=1"
	}
	_, gcErr := get(ctx, n.pprof+"heap?gc=1", "") // it takes two collections to empty a sync.Pool
	heap, heapErr := get(ctx, n.pprof+heapPath, "")
	metrics, metricsErr := get(ctx, n.control+"/metrics", token)
	m, err := measureDirectory(n.data)
	if err := errors.Join(gcErr, heapErr, metricsErr, err); err != nil {
		return nil, err
	}
	text := metrics + heap
	for figure, pattern := range processFigures {
		if profiled && figure == liveHeap {
			continue
		}
		match := pattern.FindStringSubmatch(text)
		if match == nil {
			return nil, fmt.Errorf("%w: %s does not report %s", errWrong, n.name, figure.Name)
		}
		value, err := strconv.ParseFloat(match[1], 64)
		if err != nil {
			return nil, err
		}
		m[figure] = int64(value)
	}
	return m, nil
}

// cachedModule matches the files that only count by number. A new leader stores each module when it first
// needs it, which may be long after the warm-up.
var cachedModule = regexp.MustCompile(`^/(cache|modules)/`)

// measureDirectory skips files that are deleted during the walk.
func measureDirectory(dir string) (measurement, error) {
	m := measurement{}
	return m, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && filepath.Dir(path) == filepath.Join(dir, "cache", "prepared") {
			m[preparedModules]++
		} else if err == nil {
			m[diskFiles]++
			switch {
			case filepath.Base(filepath.Dir(path)) == "base":
				m[compactedBytes] += info.Size()
			case !cachedModule.MatchString(path[len(dir):]):
				m[diskBytes] += info.Size()
			}
		} else if path != dir && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}
