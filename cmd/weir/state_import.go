package main

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func stateImportCommand(s *shell) *cobra.Command {
	var keyField string
	var ignore, types []string
	cmd := &cobra.Command{
		Use:   "import NAMESPACE/FUNCTION FILE",
		Short: "Load the state of keys from an export, JSON Lines or CSV",
		Long: `Checks the whole file, and with --yes commits all of it at one checkpoint. A line of weir state export
replaces all state of its key. Any other row has a field "key", and sets the states that its other
fields name. The FILE - is standard input. There is no time limit unless you set --timeout.`,
		Example: `  weir state import example/counter counter.jsonl --yes
  weir state import shop/customer customers.csv --key-field id --ignore created_at`,
		Args: arguments(2, 2),
	}
	cmd.Flags().StringVar(&keyField, "key-field", "", "field or column with the key (default: key)")
	cmd.Flags().StringSliceVar(&ignore, "ignore", nil, "fields or columns to skip")
	cmd.Flags().StringSliceVar(&types, "type", nil, "STATE=TYPE for the states of a remote function, or for values from before a migration")
	r := &keyReplacement{shell: s, route: "imports", verb: "imported", shown: 10}
	return r.command(cmd, func(ctx context.Context, args []string) (none jobmanager.KeyChanges, _ error) {
		bar := &progressBar{in: s.in, out: io.Discard}
		if s.terminal {
			bar.out = s.err
		}
		if args[0] != "-" {
			file, err := os.Open(s.env().Abs(args[0]))
			if err != nil {
				return none, usererr.New(err.Error())
			}
			defer file.Close() // it was only read
			bar.in = file
			if info, err := file.Stat(); err == nil {
				bar.total = info.Size()
			}
		}
		changes, err := interruptible(ctx, func() (jobmanager.KeyChanges, error) {
			return r.send(ctx, url.Values{"keyField": {keyField}, "ignore": ignore, "type": types}, "application/octet-stream", bar)
		})
		if failed := bar.finish(); failed != nil {
			return none, usererr.New(failed.Error() + "; nothing was changed")
		}
		return changes, err
	})
}

// progressBar shows how much of a file has been read. An HTTP transport may read after finish.
type progressBar struct {
	in    io.Reader
	total int64 // 0 if unknown

	mu     sync.Mutex
	out    io.Writer
	done   int64
	drawn  time.Time
	failed error
}

func (p *progressBar) Read(b []byte) (int, error) {
	const width, interval = 30, 100 * time.Millisecond
	n, err := p.in.Read(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done += int64(n)
	switch {
	case err == io.EOF:
		p.draw("sent " + size(p.done) + "; the server is processing the keys …")
	case err != nil:
		p.failed = err
	case time.Since(p.drawn) < interval:
	case p.total == 0 || p.done > p.total:
		p.draw("sent " + size(p.done))
	default:
		p.draw(fmt.Sprintf("[%-*s] %3d%%  %s of %s", width, strings.Repeat("=", int(width*p.done/p.total)), 100*p.done/p.total, size(p.done), size(p.total)))
	}
	return n, err
}

func (p *progressBar) draw(line string) {
	fmt.Fprint(p.out, "\r\x1b[K", line)
	p.drawn = time.Now()
}

// finish removes the bar, and returns the error of a failed read.
func (p *progressBar) finish() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.draw("")
	p.out = io.Discard
	return p.failed
}
