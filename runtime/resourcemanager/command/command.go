// Package command starts and stops TaskManagers with user-supplied commands, for platforms such as
// Nomad, YARN, Mesos or systemd.
//
// Commands run without a shell, are bounded by the call's context, and have their output logged.
// They must meet the rest of the Driver contract themselves, such as never starting a name twice.
package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/resourcemanager"
)

const (
	// maxOutputBytes is how much of the end of a command's output is kept, where errors appear.
	maxOutputBytes = 4 << 10
	// outputDelay is how long a command's children may keep its output open after it exits.
	outputDelay = time.Second
)

// Config says which commands a Driver runs.
type Config struct {
	// Start and Stop are space-separated arguments; quote those that contain spaces. {name} expands
	// to the TaskManager's name, and {slots} to its number of slots.
	Start, Stop string
	Slots       int
	Log         *slog.Logger
}

// Driver is a resourcemanager.Driver.
type Driver struct {
	start, stop []string
	slots       string
	log         *slog.Logger
}

var _ resourcemanager.Driver = (*Driver)(nil)

// New returns a Driver, or an error that names the invalid command.
func New(config Config) (*Driver, error) {
	d := &Driver{slots: strconv.Itoa(config.Slots), log: config.Log}
	var err error
	if d.start, err = parse(config.Start); err != nil {
		return nil, fmt.Errorf("TaskManager start command: %w", err)
	}
	if d.stop, err = parse(config.Stop); err != nil {
		return nil, fmt.Errorf("TaskManager stop command: %w", err)
	}
	return d, nil
}

// Start runs the command that starts a TaskManager.
func (d *Driver) Start(ctx context.Context, name string) error { return d.run(ctx, d.start, name) }

// Stop runs the command that stops a TaskManager.
func (d *Driver) Stop(ctx context.Context, name string) error { return d.run(ctx, d.stop, name) }

func (d *Driver) run(ctx context.Context, template []string, name string) error {
	words := make([]string, len(template))
	for i, word := range template {
		words[i] = strings.NewReplacer("{name}", name, "{slots}", d.slots).Replace(word)
	}
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.WaitDelay = outputDelay
	output := &tail{}
	cmd.Stdout, cmd.Stderr = output, output
	err := cmd.Run()
	said := strings.TrimSpace(string(output.text))
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("run %s: %w: %s", words[0], ctx.Err(), said)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return fmt.Errorf("run %s: %w: %s", words[0], err, said)
	}
	d.log.Info("driver command finished", "command", strings.Join(words, " "), "output", said)
	return nil
}

type tail struct{ text []byte }

func (t *tail) Write(b []byte) (int, error) {
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-maxOutputBytes):]
	return len(b), nil
}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

func parse(template string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote rune
	begun := false // inside a word, which may be empty if quoted
	for _, r := range template {
		switch {
		case r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote, begun = r, true
		case quote == 0 && strings.ContainsRune(" \t\r\n", r):
			if begun {
				words = append(words, word.String())
				word.Reset()
				begun = false
			}
		default:
			word.WriteRune(r)
			begun = true
		}
	}
	if begun {
		words = append(words, word.String())
	}
	switch {
	case quote != 0:
		return nil, fmt.Errorf("unterminated quote %c", quote)
	case len(words) == 0:
		return nil, errors.New("the command is empty")
	case !strings.Contains(template, "{name}"):
		return nil, errors.New("missing {name}, the placeholder for the TaskManager's name")
	}
	for _, found := range placeholder.FindAllString(template, -1) {
		if !slices.Contains([]string{"{name}", "{slots}"}, found) {
			return nil, fmt.Errorf("unknown placeholder %s; want {name} or {slots}", found)
		}
	}
	return words, nil
}
