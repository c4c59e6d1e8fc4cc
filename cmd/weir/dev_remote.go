package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/cmd/weir/internal/project"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/shared/statefun/playground"
	"github.com/weir-run/weir/router/kafkaio"
)

// background is a group of goroutines that weir dev replaces on a reload.
type background struct {
	sync.WaitGroup
	cancel context.CancelFunc
}

// restart stops the goroutines and returns the context for the next ones, which only stop ends.
func (b *background) restart(ctx context.Context) context.Context {
	b.stop()
	ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return ctx
}

func (b *background) stop() {
	if b.cancel != nil {
		b.cancel()
	}
	b.Wait()
}

// serviceStartTimeout limits the wait for a command to listen, during which saves are not deployed.
const serviceStartTimeout = 2 * time.Minute

// restartServices starts the commands of a job's endpoints, and its playground ports. It returns after
// each command listens or has exited, because one may install packages first.
func (d *developer) restartServices(ctx context.Context, job *functions.Job) error {
	deadline, cancel := context.WithTimeout(ctx, serviceStartTimeout)
	defer cancel()
	var starting sync.WaitGroup
	defer starting.Wait()
	ctx = d.services.restart(ctx)
	for _, e := range job.Endpoints() {
		if e.Command == "" {
			continue
		}
		d.line("started", e.Command+" for "+endpointurl.Template(e.URL))
		running, exited := context.WithCancel(deadline)
		starting.Go(func() {
			if errors.Is(project.AwaitService(running, e), context.DeadlineExceeded) {
				d.print("waiting", "nothing listens at "+endpointurl.Template(e.URL)+" yet; messages wait until the command does")
			}
		})
		d.services.Go(func() {
			defer exited()
			print := func(line string) { d.print("service", strings.ReplaceAll(line, "\t", "    ")) }
			if err := project.RunService(ctx, d.environ, d.folder, e, print); err != nil {
				d.print("broken", err.Error()+"; save a file to start it again")
			}
		})
	}
	if err := d.servePlayground(ctx, "ingress", job.Playground.IngressPort, playground.Ingress(d.release.DataPlane, job.Namespace)); err != nil {
		return err
	}
	i := slices.IndexFunc(job.Egresses, func(e functions.Egress) bool { return e.ID == functions.PlaygroundEgress })
	if i < 0 {
		return nil
	}
	if d.playground == nil {
		d.playground = &playground.Egress{Read: d.readRecord}
	}
	return d.servePlayground(ctx, "egress", job.Playground.EgressPort, d.playground.Handler(job.Egresses[i].Topics))
}

func (d *developer) servePlayground(ctx context.Context, kind string, port int, handler http.Handler) error {
	if port == 0 {
		return nil
	}
	server, err := deploy.Listen(fmt.Sprintf("127.0.0.1:%d", port), false, handler, slog.New(slog.DiscardHandler))
	if err != nil {
		return fmt.Errorf("open the playground %s: %w", kind, err)
	}
	d.line(kind, "http://"+server.Addr()+" (playground)")
	d.services.Go(func() {
		if err := server.Run(ctx); err != nil {
			d.print("broken", fmt.Sprintf("playground %s: %v", kind, err))
		}
	})
	return nil
}

// readRecord implements playground.Egress.Read on the embedded broker.
func (d *developer) readRecord(ctx context.Context, topic string, offset int64) (value []byte, next int64, err error) {
	broker, err := kafkaio.OpenClient(functions.Cluster{Address: d.release.Kafka}, nil, nil)
	if err != nil {
		return nil, 0, err
	}
	defer broker.Close()
	err = broker.Consume(ctx, kafkaio.Consumption{Topic: topic, Offset: offset, Count: 1}, func(r *kafkaio.ConsumedRecord) error {
		value, offset = bytes.Clone(r.Value), r.Offset+1
		return nil
	})
	return value, offset, err
}
