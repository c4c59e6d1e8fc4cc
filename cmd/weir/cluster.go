package main

import (
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/config"
)

// jobManagerCommand runs the JobManager of a cluster, with the ResourceManager inside.
func jobManagerCommand(s *shell) *cobra.Command {
	return withServer(s, config.RoleJobManager, &cobra.Command{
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
func taskManagerCommand(s *shell) *cobra.Command {
	return withServer(s, config.RoleTaskManager, &cobra.Command{
		Use:   "taskmanager",
		Short: "Run a TaskManager of a cluster",
		Long: `A TaskManager runs tasks in its slots, and accepts invocations for any function in the cluster. It
can start before the JobManager, and keeps running if the JobManager fails.`,
		Example: `  weir taskmanager --data tm1 --name tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'`,
	})
}

// resourceManagerCommand runs the ResourceManager of a cluster alone.
func resourceManagerCommand(s *shell) *cobra.Command {
	return withServer(s, config.RoleResourceManager, &cobra.Command{
		Use:   "resourcemanager",
		Short: "Run a standalone ResourceManager",
		Long: `The ResourceManager allocates slots and, with --driver, starts and stops TaskManagers on demand. By
default it runs inside the leading JobManager. To use a standalone one, pass --resourcemanager to
all JobManagers and TaskManagers.

It stores no state. While it is unavailable, running jobs continue and requests for slots wait.`,
		Example: `  weir resourcemanager --join-token '${file:token}'
  weir jobmanager --resourcemanager rm:6124 --data jm --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'
  weir taskmanager --resourcemanager rm:6124 --jobmanager jm:6123 --data tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'`,
	})
}
