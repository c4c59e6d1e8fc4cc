package project

import (
	"context"
	"io/fs"
	"os"

	"github.com/weir-run/weir/cmd/weir/internal/tsbuild"
	tssdk "github.com/weir-run/weir/sdk/typescript"
)

var typescript = language{
	name: "typescript", marker: tsbuild.Entry, sdkName: "@weir/sdk", generated: "node_modules",
	copySDK: copyTypeScriptSDK, build: withoutWarning(buildTypeScript), importsSDK: tsbuild.UsesSDK,
	egressOptions: "\n  compression: gzip # KafkaJS needs a plugin for the faster default, lz4",
}

func copyTypeScriptSDK(folder string) error {
	source, err := fs.Sub(tssdk.Files(), "src")
	if err != nil {
		return err
	}
	return os.CopyFS(folder, source)
}

func buildTypeScript(ctx context.Context, _ []string, folder, file string) error {
	module, err := tsbuild.Build(ctx, folder)
	if err != nil {
		return compileFailure(ctx, folder, err, err.Error())
	}
	return os.WriteFile(file, module, 0o644)
}
