package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// failures turns any error into what is shown.
func failures(err error) []*usererr.Error {
	if h, ok := errors.AsType[*usererr.Hinted](err); ok {
		all := failures(h.Unwrap())
		last := *all[len(all)-1]
		last.Hints = slices.Concat(last.Hints, h.Hints)
		return append(all[:len(all)-1], &last)
	}
	var f *usererr.Error
	var p *router.Problem
	var parse *functions.ParseError
	var connection *kafkaio.ConnectionError
	switch {
	case errors.As(err, &f):
		return []*usererr.Error{f}
	case errors.As(err, &p):
		f = problemFailure(p)
		if errors.Is(err, context.DeadlineExceeded) { // the request was retried until the timeout
			f.Code, f.Message = usererr.ExitTimeout, "timed out: "+f.Message
		}
		return []*usererr.Error{f}
	case errors.As(err, &parse):
		return parseFailures(parse)
	case errors.As(err, &connection):
		return []*usererr.Error{{Code: usererr.ExitFailed, Message: connection.Error(), Hints: []string{config.ConnectionHint(connection.Misfit)}}}
	case errors.Is(err, context.DeadlineExceeded):
		return []*usererr.Error{{Code: usererr.ExitTimeout, Message: "timed out", Hints: []string{"use --timeout to wait longer"}}}
	case errors.Is(err, context.Canceled):
		return []*usererr.Error{{Code: usererr.ExitFailed, Message: "interrupted"}}
	}
	return []*usererr.Error{{Code: usererr.ExitFailed, Message: err.Error()}}
}

// problemFailure shows a problem of the API: the title, and the detail's first line beside it.
func problemFailure(p *router.Problem) *usererr.Error {
	f := &usererr.Error{Code: usererr.ExitFailed, Message: p.Title}
	if p.Type == "timeout" {
		f.Code = usererr.ExitTimeout
	}
	first, rest, _ := strings.Cut(p.Detail, "\n")
	if first != "" {
		f.Message += ": " + first
	}
	for line := range strings.Lines(rest) {
		f.Hints = append(f.Hints, strings.TrimSpace(line))
	}
	if p.Type == "job-malformed" && strings.Contains(p.Detail, "unknown field") { // the CLI wrote that JSON
		f.Hints = append(f.Hints, "the server probably runs an older release of Weir; upgrade it, or remove the setting")
	}
	if p.Docs != "" {
		f.Hints = append(f.Hints, "see "+see(p.Docs))
	}
	return f
}

func parseFailures(e *functions.ParseError) []*usererr.Error {
	var all []*usererr.Error
	for i := range e.Problems {
		what, fix, _ := strings.Cut(e.Problems[i].Error(), "\n")
		f := &usererr.Error{Code: usererr.ExitFailed, Message: what}
		if fix != "" {
			f.Hints = []string{strings.TrimSpace(fix)}
		}
		all = append(all, f)
	}
	if e.More > 0 {
		all = append(all, &usererr.Error{Code: usererr.ExitFailed, Message: fmt.Sprintf("and %d more", e.More)})
	}
	return all
}

// report writes failures and returns the exit code.
func report(w io.Writer, colour bool, err error) int {
	label := "error:"
	if colour {
		label = "\x1b[31merror:\x1b[0m"
	}
	code := usererr.ExitFailed
	for _, f := range failures(err) {
		fmt.Fprintf(w, "%s %s\n", label, escaped(f.Message))
		for _, line := range f.Hints {
			fmt.Fprintf(w, "  %s\n", escaped(line))
		}
		code = f.Code
	}
	return code
}
