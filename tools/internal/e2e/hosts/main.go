// Command hosts injects one fault at a time into a cluster whose hosts are network namespaces, and
// checks that its jobs stay available and exact. Run it from the repository's root. See
// docs/internals/testing.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

type options struct {
	weir, logs, election     string
	run                      *regexp.Regexp
	sample, part, parts      int
	seed                     uint64
	hold, limit, calm, delay time.Duration
	list                     bool
	prepared                 string // the directory of the run, set only inside the namespace
}

func main() {
	o := &options{run: regexp.MustCompile("")}
	flag.StringVar(&o.weir, "weir", "bin/weir", "binary to test")
	flag.StringVar(&o.logs, "logs", "", "keep the logs in a new directory below this one, also if all events pass")
	flag.StringVar(&o.election, "election", "", "kafka or etcd (default: both)")
	flag.Func("run", "run only the events whose names match this regular expression", func(s string) (err error) {
		o.run, err = regexp.Compile(s)
		return err
	})
	flag.Func("part", "with 2/8, run only "+baseline+" and the second of every 8 other events", func(s string) error {
		if _, err := fmt.Sscanf(s, "%d/%d", &o.part, &o.parts); err != nil || o.part < 1 || o.part > o.parts {
			return errors.New("want a part and the number of parts, such as 2/8")
		}
		return nil
	})
	flag.IntVar(&o.sample, "sample", 0, "run only "+baseline+" and this many random events")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().Unix()), "seed of -sample")
	flag.DurationVar(&o.hold, "hold", 15*time.Second, "minimum duration of a fault that moves no task and no leader; twice this on all hosts")
	flag.DurationVar(&o.limit, "limit", time.Minute, "time limit for each step of a recovery")
	flag.DurationVar(&o.calm, "calm", time.Minute, "duration of the event "+calm)
	flag.DurationVar(&o.delay, "delay", 200*time.Millisecond, "delay of a slow link in each direction")
	flag.BoolVar(&o.list, "list", false, "print the selected events and exit")
	flag.StringVar(&o.prepared, "prepared", "", "internal")
	flag.Parse()
	log.SetFlags(log.Ltime)
	events := o.selected()
	if flag.NArg() > 0 || len(events) == 0 {
		log.Fatal("hosts takes no arguments, and -run and -election must select an event; see -list")
	}
	if o.list {
		for _, e := range events {
			fmt.Println(e.election, e.name)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	run := isolate
	if o.prepared != "" {
		run = runEvents
	}
	if err := run(ctx, o); err != nil {
		log.Fatal("hosts: ", err)
	}
}

// isolate fetches and builds what the run needs, and then starts it with no route outside.
func isolate(ctx context.Context, o *options) error {
	if o.logs != "" {
		if err := os.MkdirAll(o.logs, 0o700); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp(o.logs, "weir-hosts-")
	if err != nil {
		return err
	}
	log.Printf("seed %d, directory %s", o.seed, dir)
	if err = prepare(ctx, o, dir); err == nil {
		err = network.Isolated(ctx, append(os.Args[1:], "-prepared", dir, "-seed", fmt.Sprint(o.seed))...)
	}
	if err != nil || o.logs != "" {
		log.Print("the logs are in ", dir)
		return err
	}
	return os.RemoveAll(dir)
}

// runEvents keeps a cluster while it is reusable, the election is the same and events pass.
func runEvents(ctx context.Context, o *options) (err error) {
	w := &world{options: o}
	var c *cluster
	defer func() { err = errors.Join(err, c.close(), w.close()) }()
	if err := w.open(ctx); err != nil {
		return err
	}
	var table report
	for i, e := range o.selected() {
		if e.dependency == postgres && w.postgres == nil {
			log.Printf("skipping %s: PostgreSQL cannot run in a user namespace", e.name)
			continue
		}
		if c == nil || c.election != e.election || !c.reusable(ctx) {
			if err := c.close(); err != nil {
				return err
			}
			c = &cluster{world: w, name: fmt.Sprint("c", i+1), election: e.election}
			if err := c.start(ctx); err != nil {
				return fmt.Errorf("start the cluster: %w", err)
			}
		}
		t := &trial{cluster: c, event: e}
		failure := t.run(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		table.add(t, failure)
		if failure != nil {
			if err := c.close(); err != nil {
				return err
			}
			c = nil
		}
	}
	return table.finish()
}

// eventually repeats try until it succeeds, and returns its last error after limit.
func eventually(ctx context.Context, limit time.Duration, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(began) > limit {
			return fmt.Errorf("after %v: %w", limit, err)
		}
		if !sleep(ctx, interval) {
			return ctx.Err()
		}
	}
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
