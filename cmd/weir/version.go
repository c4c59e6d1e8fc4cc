package main

import (
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
)

// sourceVersion is the newest release in CHANGELOG.md. The Makefile reads it from this line.
const sourceVersion = "0.7.0"

// version overrides it if the linker sets it: -X main.version=1.2.3.
var version string

// releaseVersion returns the version of this binary.
func releaseVersion() string {
	if version != "" {
		return version
	}
	// Without a tag, the go command reports "(devel)" or a pseudo-version of v0.0.0.
	build, ok := debug.ReadBuildInfo()
	if ok && strings.HasPrefix(build.Main.Version, "v") && !strings.HasPrefix(build.Main.Version, "v0.0.0-") {
		return build.Main.Version
	}
	return sourceVersion
}

// releaseCommit is the commit that this binary was built from, or empty.
func releaseCommit() string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, setting := range build.Settings {
		if setting.Key == "vcs.revision" {
			return setting.Value
		}
	}
	return ""
}

func thisRelease() deploy.Release {
	return deploy.Release{Version: releaseVersion(), Commit: releaseCommit(), Go: runtime.Version()}
}

// versions is the answer of weir version.
type versions struct {
	Client deploy.Release  `json:"client"`
	Server *deploy.Release `json:"server,omitempty"`
}

func versionCommand(s *shell) *cobra.Command {
	var server bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Example: `  weir version
  weir version --of-server -o json`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := versions{Client: thisRelease()}
			if server {
				ctx, cancel := s.withTimeout(cmd)
				defer cancel()
				api, err := s.api()
				if err != nil {
					return err
				}
				if err := api.Get(ctx, &v.Server, "v1", "version"); err != nil {
					return err
				}
			}
			return s.show(v, func(t *table) {
				t.row("weir", v.Client.Version, v.Client.Commit, v.Client.Go, runtime.GOOS+"/"+runtime.GOARCH)
				if v.Server != nil {
					t.row("server", v.Server.Version, v.Server.Commit, v.Server.Go)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&server, "of-server", false, "also print the server's version")
	return cmd
}
