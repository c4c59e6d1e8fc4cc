// Command soak runs one application on a cluster under faults, checks every result against a model,
// and looks for resource leaks. Run it from the repository's root. See docs/internals/soak.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"
)

type options struct {
	duration time.Duration
	seed     uint64
	weir     string
	state    string
	report   string
	port     int
	keep     bool
	heap     bool
}

func main() {
	var o options
	flag.DurationVar(&o.duration, "duration", 90*time.Minute, "time over which the faults are spread")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().Unix()), "seed of the input and the faults")
	flag.StringVar(&o.weir, "weir", "bin/weir", "binary to test")
	flag.StringVar(&o.state, "state", "memory", "state backend of the application: memory or disk")
	flag.StringVar(&o.report, "report", ".cache/soak.md", "path of the report")
	flag.IntVar(&o.port, "port", 21000, fmt.Sprintf("first of %d consecutive loopback ports", portCount))
	flag.BoolVar(&o.keep, "keep", false, "keep the data, logs and samples of a successful run")
	flag.BoolVar(&o.heap, "heap-profiles", false, "profile the servers' heaps to locate a leak, instead of judging their size")
	flag.Parse()
	if flag.NArg() > 0 || o.duration <= 0 || o.state != "memory" && o.state != "disk" {
		fmt.Fprintln(os.Stderr, "soak takes no arguments, a positive -duration, and -state memory or disk")
		os.Exit(2)
	}
	log.SetFlags(log.Ltime)
	if err := soak(o); err != nil {
		log.Fatal("soak failed: ", err)
	}
	log.Print("soak passed")
}

func soak(o options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir, err := os.MkdirTemp("", "weir-soak-")
	if err != nil {
		return err
	}
	summary := &report{options: o, commit: describeCommit(ctx)}
	log.Printf("commit %s, seed %d, directory %s", summary.commit, o.seed, dir)
	c := &cluster{dir: dir, hosts: hosts{port: o.port}, heapProfiles: o.heap}
	if err = c.start(ctx, o.weir); err == nil {
		err = runTest(ctx, c, summary)
	}
	if err = errors.Join(err, c.close(), summary.write(err)); err != nil || o.keep {
		log.Print("data, logs and dumps are in ", dir)
		return err
	}
	return os.RemoveAll(dir)
}
