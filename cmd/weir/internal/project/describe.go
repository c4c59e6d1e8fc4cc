package project

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/command/usererr"
)

// maxDescribeOutput is how much of the end of a describe command's output is kept.
const maxDescribeOutput = 8 << 20

// describeEndpoints replaces the describe commands of the job's endpoints with the types that they print.
func (p *Plan) describeEndpoints(ctx context.Context, environ []string) error {
	if p.Job == nil {
		return nil
	}
	printed := map[string][]byte{} // by command
	for _, e := range p.Job.Endpoints() {
		command := e.Describe
		if command == "" {
			continue
		}
		if printed[command] == nil {
			line, err := lastLineOf(ctx, environ, p.folder, command)
			if err != nil {
				return err
			}
			printed[command] = line
		}
		if err := e.SetTypes(printed[command]); err != nil {
			return usererr.New(fmt.Sprintf("the last line that %q prints is not the types of a service: %v", command, err),
				"set describe in "+DocumentName+" to a command such as python -m weir describe main:app")
		}
	}
	if len(printed) == 0 {
		return nil
	}
	return p.Job.Validate()
}

// lastLineOf runs a describe command. Its earlier lines may come from installers, or from the application.
func lastLineOf(ctx context.Context, environ []string, folder, command string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	var output tail
	shell := exec.CommandContext(ctx, "sh", "-c", command)
	shell.Dir, shell.Env, shell.Stdout, shell.WaitDelay = folder, environ, &output, time.Second
	failure, err := outputOf(shell)
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("run %q, which must print the service's types and exit: %w", command, ctx.Err())
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		lines := strings.FieldsFunc(failure, func(r rune) bool { return r == '\n' })
		// A traceback ends with its cause.
		return nil, usererr.New(fmt.Sprintf("cannot describe the service's types: %s: %v", command, err), lines[max(len(lines)-maxCompilerLines, 0):]...)
	}
	text := bytes.TrimSpace(output)
	return text[bytes.LastIndexByte(text, '\n')+1:], nil
}

// tail is a writer that keeps at least the last maxDescribeOutput bytes.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	if len(*t) > 2*maxDescribeOutput {
		*t = (*t)[len(*t)-maxDescribeOutput:]
	}
	*t = append(*t, b...)
	return len(b), nil
}
