package main

import "github.com/spf13/cobra"

// jobManagerCommand runs the JobManager of a cluster, with the ResourceManager inside.
func (s *shell) jobManagerCommand() *cobra.Command {
	return s.serving(roleJobManager, &cobra.Command{
		Use:   "jobmanager",
		Short: "Run the JobManager of a cluster",
		Long: `Runs the JobManager: the control API, one master per job, and the ResourceManager, which gives out the slots of the
TaskManagers that register. It runs no function itself. Invocations that come to its address go to the TaskManager with
the task.

With --driver it has TaskManagers started when jobs wait for slots, and stopped when they are without tasks.

SIGTERM drains, and the exit code is 0: jobs take a final checkpoint. With --high-availability their tasks run on instead, for
the JobManager that leads next.`,
		Example: `  weir jobmanager --data jm --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'
  weir taskmanager --data tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}' --jobmanager jm:6123
  weir jobmanager --data jm --checkpoint-storage shared --kafka broker:9092 --join-token '${file:token}' --driver process --taskmanagers 0..4`,
	})
}

// taskManagerCommand runs a TaskManager of a cluster.
func (s *shell) taskManagerCommand() *cobra.Command {
	return s.serving(roleTaskManager, &cobra.Command{
		Use:   "taskmanager",
		Short: "Run a TaskManager of a cluster",
		Long: `Runs a TaskManager: it offers its slots to the cluster's JobManager, runs the tasks that it is given, and takes
invocations for every function of the cluster. It may be started before the JobManager, and outlives it.`,
		Example: `  weir taskmanager --data tm1 --name tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'`,
	})
}
