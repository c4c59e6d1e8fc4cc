package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/usererr"
)

// sendFile passes a file, or standard input for "-", to send, and shows the progress on a terminal.
func sendFile[T any](ctx context.Context, s *shell, name string, send func(io.Reader) (T, error)) (none T, _ error) {
	bar := &progressBar{in: s.in, out: io.Discard}
	if s.terminal {
		bar.out = s.err
	}
	if name != "-" {
		file, err := os.Open(s.env().Abs(name))
		if err != nil {
			return none, usererr.New(err.Error())
		}
		defer file.Close() // it was only read
		bar.in = file
		if info, err := file.Stat(); err == nil {
			bar.total = info.Size()
		}
	}
	result, err := interruptible(ctx, func() (T, error) { return send(bar) })
	if failed := bar.finish(); failed != nil {
		return none, usererr.New(failed.Error() + "; nothing was changed")
	}
	return result, err
}

// editHeader has the type of a request's body, and names the user for the job's events.
func (s *shell) editHeader(contentType string) http.Header {
	header := http.Header{"Content-Type": {contentType}}
	if user, ok := s.env().Lookup("USER"); ok {
		header.Set("From", user)
	}
	return header
}

// withoutDefaultTimeout replaces the context of withAPI, so that only an explicit --timeout applies.
func withoutDefaultTimeout(ctx context.Context, cmd *cobra.Command) context.Context {
	if cmd.Flags().Changed("timeout") {
		return ctx
	}
	return cmd.Context()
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
		p.draw("sent " + size(p.done) + "; the server is processing the file …")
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
