// Package scale runs a cluster of real processes under a write load whose results it verifies.
package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/tools/internal/bench/machine"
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
	*binary.Cluster
	JobManager *binary.Server // the only one
}

// Start starts the processes and deploys the job.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	seed := filepath.Join(config.Dir, "scale-seed", binary.TaskManager.Name(0))
	if _, err := os.Stat(seed); err != nil { // compile once, instead of in every TaskManager
		if err := guest.Build(ctx, filepath.Join(config.Dir, "scale.wasm"), "github.com/weir-run/weir/tools/internal/bench/guest/scale"); err != nil {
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
func (c *Cluster) start(ctx context.Context, config Config, seed string) (err error) {
	dir := filepath.Join(config.Dir, config.Name)
	if err := writeJob(filepath.Join(dir, "job"), config); err != nil {
		return err
	}
	env := slices.Concat(s3server.Env(), config.Env)
	if config.S3 != "" {
		env = append(env, "WEIR_CHECKPOINT_STORAGE=s3://"+s3server.Bucket+"/"+config.Name, "WEIR_S3_ENDPOINT="+config.S3, "WEIR_S3_PATH_STYLE=true")
	}
	c.Cluster, err = binary.StartCluster(ctx, binary.ClusterConfig{
		Path: config.Weir, Dir: dir, Env: env, TaskManagers: config.TaskManagers, Slots: config.Slots,
		Customize: func(m *binary.Member) error {
			if seed == "" || m.Role != binary.TaskManager {
				return nil
			}
			if out, err := exec.CommandContext(ctx, "cp", "-a", seed, m.Data).CombinedOutput(); err != nil {
				return fmt.Errorf("copy the compiled module: %w: %s", err, out)
			}
			return nil
		},
	})
	if err != nil {
		return err
	}
	c.JobManager = c.JobManagers[0]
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
	for _, p := range c.Servers() {
		u, err := machine.Used(p.PID())
		if err != nil {
			return sum, err
		}
		sum.CPU, sum.Resident = sum.CPU+u.CPU, sum.Resident+u.Resident
	}
	return sum, nil
}
