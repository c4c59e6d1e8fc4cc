package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/usererr"
)

// interruptible returns the result of read, or ctx's error if ctx ends first. A blocked read of a
// pipe cannot be canceled, so its goroutine then lasts until the input or the process ends.
func interruptible[T any](ctx context.Context, read func() (T, error)) (T, error) {
	var value, zero T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return zero, ctx.Err()
	case err := <-done:
		return value, err
	}
}

// argument returns the bytes of a command-line value, or all of standard input for "-".
func (s *shell) argument(ctx context.Context, text string) ([]byte, error) {
	if text != "-" {
		return []byte(text), nil
	}
	value, err := interruptible(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(s.in, functions.MaxMessageBytes+1)) })
	if err != nil {
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	if len(value) > functions.MaxMessageBytes {
		return nil, usererr.New("standard input is larger than the limit of " + functions.FormatSize(functions.MaxMessageBytes))
	}
	return value, nil
}

// acceptKeys adds --key-encoding to cmd. Before cmd runs, it decodes the KEY argument, which is
// always the second one, and the given flag values.
func acceptKeys(cmd *cobra.Command, flagValues ...*string) *recordtext.KeyEncoding {
	encoding := recordtext.Auto
	cmd.Flags().Var(&encoding, "key-encoding", "notation of keys: auto (as tables print them), raw, json, base64 or hex")
	cmd.PreRunE = func(_ *cobra.Command, args []string) (err error) {
		keys := flagValues
		if len(args) > 1 {
			keys = append(keys, &args[1])
		}
		for _, key := range keys {
			if *key, err = encoding.Decode(*key); err != nil {
				return usererr.Usagef("%v", err)
			}
		}
		return nil
	}
	return &encoding
}
