package main

import (
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/server/config"
)

// resourceManagerCommand runs the ResourceManager of a cluster alone.
func (s *shell) resourceManagerCommand() *cobra.Command {
	return s.serving(config.RoleResourceManager, &cobra.Command{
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
