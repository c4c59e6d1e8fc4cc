package workflow

import (
	"bytes"
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

// sentLimit returns how much of a command's value the journal keeps. Only previewBytes count for
// Config.MaxBytes, so the limit falls as the run grows. The rest is at most 6 MiB for a run.
func sentLimit(c *abi.Record) int {
	switch {
	case !isStep(c.Kind) || c.Step > DefaultMaxSteps:
		return previewBytes
	case c.Step > 100:
		return 512
	}
	return 8 << 10
}

// truncated reports whether Value may be only the start of what was sent.
func (c *Command) truncated() bool { return len(c.Value) >= previewBytes && !c.whole }

// store encodes a journal entry, and returns the size that counts for Config.MaxBytes.
func (e *Entry) store() (value []byte, size int) {
	value = e.Encode()
	size = len(value)
	for i := range e.Commands {
		c := &e.Commands[i]
		if len(c.Value) <= previewBytes {
			continue
		}
		size -= len(c.Value) - previewBytes
		if len(c.Value) >= 128 { // its length takes a second byte
			size--
		}
		if len(value) > maxEntryBytes {
			c.Value, c.whole = c.Value[:previewBytes], false
		}
	}
	if len(value) > maxEntryBytes {
		value = e.Encode()
	}
	return value, size
}

// contrast describes two different commands, and shows the part of their values that differs.
func contrast(recorded Command, got *abi.Record) (was, is string) {
	const context = 24
	made, at := summarize(got), 0
	for at < min(len(recorded.Value), len(got.Value)) && recorded.Value[at] == got.Value[at] {
		at++
	}
	was, is = recorded.String(), made.String()
	switch {
	case at == len(recorded.Value) && recorded.truncated():
		if was == is {
			is += fmt.Sprintf(", with other headers or options, or a value that differs after byte %d", at)
		}
	case bytes.Equal(recorded.Value, got.Value):
		if was == is {
			is += ", with other headers or options"
		}
	case at > previewBytes-context:
		recorded.Value, made.Value = append([]byte("..."), recorded.Value[at-context:]...), append([]byte("..."), got.Value[at-context:]...)
		return recorded.String(), fmt.Sprintf("%s, which differs after byte %d", made, at)
	}
	return was, is
}
