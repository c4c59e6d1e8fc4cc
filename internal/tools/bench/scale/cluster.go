// Package scale runs a cluster of real processes under a write load whose results it verifies.
package scale

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/internal/tools/bench/machine"
)

// Job is the name of the cluster's job.
const Job = "scale"

// Config describes a cluster with one JobManager, and a job that fills all its slots.
type Config struct {
	Weir                string // the binary
	Dir                 string // clusters with the same Dir share the compiled module
	Name                string // of the subdirectory for data and logs
	TaskManagers, Slots int
	Parallelism         int      // if the job should leave slots free
	S3                  string   // endpoint; if empty, checkpoints go to a directory
	Spec                string   // further fields of the job, in YAML flow style
	Env                 []string // of all processes
}

// Cluster is a running cluster.
type Cluster struct {
	JobManager   *binary.Server
	TaskManagers []*binary.Server

	processes []*binary.Server
	log       *os.File
}

// Start starts the processes and deploys the job.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	seed := filepath.Join(config.Dir, "scale-seed", "tm0")
	if _, err := os.Stat(seed); err != nil { // compile once, instead of in every TaskManager
		if err := guest.Build(ctx, filepath.Join(config.Dir, "scale.wasm"), "github.com/weir-run/weir/internal/tools/bench/guest/scale"); err != nil {
			return nil, err
		}
		c := &Cluster{}
		err := c.start(ctx, Config{Weir: config.Weir, Dir: config.Dir, Name: "scale-seed", TaskManagers: 1, Slots: 1}, "")
		if err = errors.Join(err, c.Close()); err != nil {
			return nil, err
		}
	}
	c := &Cluster{}
	if err := c.start(ctx, config, seed); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// start gives each TaskManager a copy of the data directory seed, if there is one.
func (c *Cluster) start(ctx context.Context, config Config, seed string) error {
	dir := filepath.Join(config.Dir, config.Name)
	if err := writeJob(filepath.Join(dir, "job"), config); err != nil {
		return err
	}
	rpc, err := loopback.Free(1)
	if err != nil {
		return err
	}
	if c.log, err = os.Create(filepath.Join(dir, "cluster.log")); err != nil {
		return err
	}
	storage := []string{"--checkpoint-storage", filepath.Join(dir, "checkpoints")}
	if config.S3 != "" {
		storage = []string{"--checkpoint-storage", "s3://" + s3server.Bucket + "/" + config.Name, "--s3-endpoint", config.S3, "--s3-path-style"}
	}
	env := slices.Concat(s3server.Env(), config.Env, []string{"WEIR_JOIN_TOKEN=" + rand.Text()})
	start := func(name string, verb ...string) error {
		s, err := binary.Start(ctx, binary.Config{Path: config.Weir, Data: filepath.Join(dir, name), Log: c.log, Env: env, Verb: append(verb, storage...)})
		if err != nil {
			return fmt.Errorf("start %s (see %s): %w", name, c.log.Name(), err)
		}
		c.processes = append(c.processes, s)
		return nil
	}
	if err := start("jm", "jobmanager", "--rpc", rpc[0]); err != nil {
		return err
	}
	for i := range config.TaskManagers {
		name := fmt.Sprint("tm", i)
		if seed != "" {
			if out, err := exec.CommandContext(ctx, "cp", "-a", seed, filepath.Join(dir, name)).CombinedOutput(); err != nil {
				return fmt.Errorf("copy the compiled module: %w: %s", err, out)
			}
		}
		if err := start(name, "taskmanager", "--name", name, "--jobmanager", rpc[0], "--slots", strconv.Itoa(config.Slots)); err != nil {
			return err
		}
	}
	c.JobManager, c.TaskManagers = c.processes[0], c.processes[1:]
	return c.JobManager.Deploy(ctx, filepath.Join(dir, "job"), Job)
}

func writeJob(dir string, config Config) error {
	text := fmt.Sprintf("kind: weir.v1/job\nspec: {name: %s, parallelism: %d, %s}\n---\nkind: weir.v1/module\nspec: {file: scale.wasm}\n",
		Job, cmp.Or(config.Parallelism, config.TaskManagers*config.Slots), config.Spec)
	return errors.Join(os.MkdirAll(dir, 0o755), os.Link(filepath.Join(config.Dir, "scale.wasm"), filepath.Join(dir, "scale.wasm")),
		os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(text), 0o644))
}

// Usage returns the CPU time and memory of all processes together.
func (c *Cluster) Usage() (sum machine.Usage, err error) {
	for _, p := range c.processes {
		u, err := machine.Used(p.PID())
		if err != nil {
			return sum, err
		}
		sum.CPU, sum.Resident = sum.CPU+u.CPU, sum.Resident+u.Resident
	}
	return sum, nil
}

// Close kills all processes.
func (c *Cluster) Close() (err error) {
	for _, p := range c.processes {
		err = errors.Join(err, p.Kill())
	}
	if c.log != nil {
		err = errors.Join(err, c.log.Close())
	}
	return err
}
