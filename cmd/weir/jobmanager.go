package main

import (
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/server/config"
)

// jobManagerCommand runs the JobManager of a cluster, with the ResourceManager inside.
func (s *shell) jobManagerCommand() *cobra.Command {
	return s.serving(config.RoleJobManager, &cobra.Command{
		Use:   "jobmanager",
		Short: "Run the JobManager of a cluster",
		Long: `The JobManager serves the control API, coordinates jobs and forwards invocations to TaskManagers. It
includes the ResourceManager unless --resourcemanager is set. With --driver, it starts and stops
TaskManagers on demand.

On SIGTERM, jobs take a final checkpoint. With --high-availability, they keep running under the next
leader instead.`,
		Example: `  weir jobmanager --data jm --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'
  weir taskmanager --data tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}' --jobmanager jm:6123
  weir jobmanager --data jm --checkpoint-storage shared --kafka broker:9092 --join-token '${file:token}' --driver process --taskmanagers 0..4`,
	})
}

// taskManagerCommand runs a TaskManager of a cluster.
func (s *shell) taskManagerCommand() *cobra.Command {
	return s.serving(config.RoleTaskManager, &cobra.Command{
		Use:   "taskmanager",
		Short: "Run a TaskManager of a cluster",
		Long: `A TaskManager runs tasks in its slots, and accepts invocations for any function in the cluster. It
can start before the JobManager, and keeps running if the JobManager fails.`,
		Example: `  weir taskmanager --data tm1 --name tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'`,
	})
}
