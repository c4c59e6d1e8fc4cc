package project

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/guest/stdpatch"
	"github.com/weir-run/weir/sdk"
)

const goMarker = "main.go"

var golang = language{
	name: "go", marker: goMarker, manifest: "go.mod", markerUsesSDK: func(string) bool { return true },
	others: goPrograms, copySDK: copyGoSDK, build: buildGo, inputs: goInputs,
}

// goPackage returns the folder of a source's main package.
func goPackage(s source) string {
	if s.entry == goMarker {
		return s.folder
	}
	return filepath.Join(s.folder, s.entry)
}

func copyGoSDK(folder string) error {
	if err := os.CopyFS(filepath.Join(folder, "sdk"), sdk.Source()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, "go.mod"), []byte(sdk.GoMod), 0o644)
}

// buildGo adds the time zone database (400 KB) only to modules that can load a zone. Only the
// linker knows which those are, so buildGo guesses from the previous module and builds again if it
// was wrong.
func buildGo(ctx context.Context, environ []string, s source, file string) (warning string, err error) {
	folder := goPackage(s)
	if err := checkGoEdition(folder); err != nil {
		return "", err
	}
	const loadsZones, hasWorkflows = "time.LoadLocation", "github.com/weir-run/weir/sdk/go.activateWorkflow"
	builder, zones := stdpatch.New(ctx, environ, folder), links(file, loadsZones)
	err = runGoBuild(ctx, builder, file, zones)
	if err == nil && links(file, loadsZones) != zones {
		err = runGoBuild(ctx, builder, file, !zones)
	}
	if failure, ok := errors.AsType[*usererr.Error](err); ok {
		failure.Hints = append(failure.Hints, builder.Notes...) // the choice of toolchain may be the cause
	}
	if err == nil && builder.Untested != nil && links(file, hasWorkflows) {
		if err := os.Remove(file); err != nil {
			return "", err
		}
		return "", usererr.New("cannot build the workflows of "+filepath.Base(folder)+": time.Now and random numbers would change when they replay",
			builder.Untested.Error(),
			"if the workflows use only Workflow.Now, Rand and UUID for those, you can set "+stdpatch.OptOut+"=stock instead")
	}
	if err == nil && s.entry != goMarker && isFile("", file) {
		err = markBuilt(file)
	}
	return strings.Join(builder.Notes, "; "), err
}

// links looks for a function in a module's table of function names.
func links(file, function string) bool {
	if stat, err := os.Stat(file); err != nil || !stat.Mode().IsRegular() {
		return false
	}
	module, err := os.ReadFile(file)
	return err == nil && bytes.Contains(module, []byte("\x00"+function+"\x00"))
}

// runGoBuild builds reproducibly, so that the server can recognize an unchanged deployment.
func runGoBuild(ctx context.Context, builder *stdpatch.Builder, file string, zones bool) error {
	args := []string{"-trimpath", "-buildvcs=false", "-o", file}
	if zones {
		args = append(args, "-tags="+goTags(ctx, builder)+"timetzdata")
	}
	return runCompiler(ctx, builder.Build(ctx, append(args, ".")...),
		"install Go 1.27 or later from https://go.dev/dl, or deploy a prebuilt .wasm file")
}

// goTags returns the build tags from GOFLAGS, which -tags would override, each followed by a comma.
func goTags(ctx context.Context, builder *stdpatch.Builder) string {
	const format = "{{range context.BuildTags}}{{.}},{{end}}"
	tags, _ := builder.Go(ctx, "list", "-f", format, "unsafe").Output() // the build reports errors
	return string(bytes.TrimSpace(tags))
}
