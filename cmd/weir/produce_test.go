package main

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/internal/command/usererr"
)

func TestStandardInputThatDoesNotEndIsReadForAsLongAsTheCommandMayTake(t *testing.T) {
	for _, args := range [][]string{{"invoke", "example/counter", "ann", "-"}, {"produce", "clicks", "ann", "-"}} {
		synctest.Test(t, func(t *testing.T) {
			in, end := io.Pipe()
			defer end.Close() // it never fails
			s := shellIn(t.TempDir(), nil)
			var told strings.Builder
			s.in, s.err = in, &told
			if code := s.run(t.Context(), append(args, "--timeout", "1m")); code != usererr.ExitTimeout {
				t.Errorf("weir %s: exit %d: %s", args[0], code, &told)
			}
			interrupted, interrupt := context.WithCancel(t.Context())
			interrupt()
			told.Reset()
			if code := s.run(interrupted, args); code != usererr.ExitFailed || !strings.Contains(told.String(), "interrupted") {
				t.Errorf("weir %s: exit %d when it is interrupted: %s", args[0], code, &told)
			}
		})
	}
}
