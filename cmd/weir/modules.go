package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

func modulesCommand(s *shell) *cobra.Command {
	const example = "  weir modules download sha256:HEX counter.wasm"
	download := &cobra.Command{
		Use: "download DIGEST [FILE]", Short: "Download a module",
		Long:    "weir jobs JOB -o json shows the digests of a job's modules. The default file is HEX.wasm.",
		Example: example, Args: arguments(1, 2),
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			hex := strings.TrimPrefix(args[0], "sha256:")
			response, err := api.Open(ctx, http.MethodGet, apiclient.Path("v1", "modules", "sha256:"+hex, "content"), nil, nil)
			if err != nil {
				return err
			}
			defer response.Body.Close() // read-only
			module, err := io.ReadAll(io.LimitReader(response.Body, deploy.MaxModuleBytes))
			if err != nil {
				return fmt.Errorf("download the module: %w", err)
			}
			if fmt.Sprintf("%x", sha256.Sum256(module)) != hex {
				return usererr.New("the download does not match its digest", "try again")
			}
			file := cmp.Or(strings.Join(args[1:], ""), hex+".wasm")
			if err := os.WriteFile(s.env().Abs(file), module, 0o644); err != nil {
				return err
			}
			return s.show(map[string]any{"file": file, "bytes": len(module)}, func(t *table) { t.row("downloaded", file+", "+size(int64(len(module)))) })
		}),
	}
	return parentCommand("modules", "Download deployed modules", "The server stores each WASM module under its SHA-256 digest.", example, download)
}
