package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/usererr"
)

const (
	// buildTimeout ends a compiler that hangs; a first build on a slow machine compiles the standard library.
	buildTimeout = 10 * time.Minute
	// maxBuildOutput is how much is shown of what a failed build says: more than anybody reads.
	maxBuildOutput = 1 << 20
)

// built is the answer of weir build.
type built struct {
	File   string  `json:"file"`
	Bytes  int64   `json:"bytes"`
	Millis float64 `json:"millis"`
}

func (s *shell) build() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "build [FOLDER]",
		Short: "Compile functions to a WASM module",
		Long: `Builds the modules listed in the module.yaml of FOLDER (default: the current folder). Without a
module.yaml, compiles the Go package in FOLDER to FOLDER.wasm.`,
		Example: `  weir build
  weir build ./counter --file /tmp/counter.wasm`,
		Args: arguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			folder := s.dir
			if len(args) == 1 {
				folder = s.path(args[0])
			}
			if file != "" {
				file = s.path(file)
			}
			plan := s.planBuild(folder, file)
			s.warn(plan.warnings...)
			var all []built
			err := s.during("compiling "+filepath.Base(folder), func() (err error) {
				all, err = plan.build(cmd.Context(), s)
				return err
			})
			for _, b := range all {
				err = errors.Join(err, s.show(b, func(t *table) { t.row("built", b.summary()) }))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "compile the Go package to this file, ignoring module.yaml")
	return cmd
}

func (b *built) summary() string {
	return fmt.Sprintf("%s  %s in %s", filepath.Base(b.File), size(b.Bytes), span(time.Duration(b.Millis*float64(time.Millisecond))))
}

// path is a path of the command line, seen from the working directory.
func (s *shell) path(p string) string {
	if filepath.IsAbs(p) {
		return p
	}
	return filepath.Join(s.dir, p)
}

// compile makes the module file from the source in folder: by the command, or by the Go compiler when it is empty. The
// same source gives the same bytes wherever it lies, so that a deployment which changes nothing is seen as such.
func (s *shell) compile(ctx context.Context, folder, file, command string) (built, error) {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	started := time.Now()
	var compiler *exec.Cmd
	environment := s.environ
	if command != "" {
		compiler = exec.CommandContext(ctx, "sh", "-c", command)
	} else {
		if _, err := os.Stat(filepath.Join(folder, "main.go")); errors.Is(err, fs.ErrNotExist) {
			return built{}, usererr.New("there is no main.go in "+folder, "pass the folder of a function: weir build FOLDER")
		}
		compiler = exec.CommandContext(ctx, "go", "build", "-buildmode=c-shared", "-trimpath", "-buildvcs=false", "-o", file, ".")
		environment = append(environment[:len(environment):len(environment)], "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0")
	}
	compiler.Dir, compiler.Env = folder, environment
	output, err := outputOf(compiler)
	if err != nil {
		if err := writable(filepath.Dir(file)); err != nil && command == "" {
			return built{}, usererr.New(fmt.Sprintf("cannot write %s: %v", file, err),
				"make the folder writable, or choose another file with weir build --file FILE")
		}
		return built{}, compileFailure(ctx, folder, err, output)
	}
	stat, err := os.Stat(file)
	if err != nil {
		return built{}, usererr.New("the build did not create "+file, "the build command must write the file that module.yaml lists")
	}
	return built{File: file, Bytes: stat.Size(), Millis: float64(time.Since(started)) / float64(time.Millisecond)}, nil
}

// outputOf runs a command and gives what it has written when it fails. That goes to a file: a pipe would be open for as long as
// anything runs that the command has started.
func outputOf(command *exec.Cmd) (string, error) {
	f, err := os.CreateTemp("", "weir-build-")
	if err != nil {
		return "", err
	}
	defer os.Remove(f.Name()) // in the folder for what may be left
	defer f.Close()           // the command has written
	command.Stdout, command.Stderr = f, f
	if err = command.Run(); err == nil {
		return "", nil
	}
	output, unread := io.ReadAll(io.NewSectionReader(f, 0, maxBuildOutput)) // what was left running may still write
	return string(output), errors.Join(err, unread)
}

// writable makes a file in a folder and removes it. It is hidden: those are not watched.
func writable(folder string) error {
	f, err := os.CreateTemp(folder, ".weir-*")
	if err != nil {
		var cause *fs.PathError
		if errors.As(err, &cause) {
			err = cause.Err
		}
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// maxCompilerLines of a compiler's output are shown: the first ones say what is wrong.
const maxCompilerLines = 30

func compileFailure(ctx context.Context, folder string, err error, output string) error {
	if errors.Is(err, exec.ErrNotFound) {
		return usererr.New("the go command is not installed", "install Go 1.26 or later from https://go.dev/dl, or deploy a prebuilt .wasm file")
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f := &usererr.Error{Code: usererr.ExitFailed, Message: filepath.Base(folder) + " does not compile"}
	for line := range strings.Lines(output) {
		if len(f.Hints) == maxCompilerLines {
			f.Hints = append(f.Hints, "…")
			break
		}
		f.Hints = append(f.Hints, strings.TrimRight(line, "\n"))
	}
	if len(f.Hints) == 0 {
		f.Hints = append(f.Hints, err.Error())
	}
	return f
}
