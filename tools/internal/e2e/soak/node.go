package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// node is a JobManager or a TaskManager.
type node struct {
	process
	host                      *network.Host
	control, dataPlane, pprof string // URLs
	data                      string // directory
	scanned                   int64  // bytes of its log
}

// recoveredPanic matches the panics that do not end a process, such as those of HTTP handlers.
var recoveredPanic = regexp.MustCompile(`panic serving.*|runtime error:.*`)

// scanLog looks for panics in the lines that were logged since the last call.
func (n *node) scanLog() error {
	log, err := os.Open(n.data + ".log")
	if err != nil {
		return err
	}
	defer log.Close() // it was only read
	text, err := io.ReadAll(io.NewSectionReader(log, n.scanned, math.MaxInt32))
	n.scanned += int64(bytes.LastIndexByte(text, '\n') + 1)
	if line := recoveredPanic.Find(text); line != nil {
		return fmt.Errorf("%s panicked: %.300s", n.name, line)
	}
	return err
}

// ready returns nil if a TaskManager has joined the cluster, or if a JobManager leads.
func (n *node) ready(ctx context.Context) error {
	_, err := get(ctx, n.control+"/readyz", "")
	return err
}
