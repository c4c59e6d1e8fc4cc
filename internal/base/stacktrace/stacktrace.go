// Package stacktrace separates a function's error message from its stack trace.
//
// The cause of a failed invocation travels as one string, and dead letters store all of it.
// Responses, logs and listings show only the message, which may have several lines.
package stacktrace

import (
	"regexp"
	"strings"
)

const separator = "\n\nguest stack trace:\n"

// panicFrames matches the frames that the Go SDK appends to the message of a recovered panic.
var panicFrames = regexp.MustCompile(`(\n  \S+ \S+:\d+)+$`)

// Suffix returns trace in the form in which it is appended to an error message.
func Suffix(trace string) string { return separator + trace }

// Strip returns cause without its stack trace.
func Strip(cause string) string {
	message, _, _ := strings.Cut(cause, separator)
	if strings.HasPrefix(message, "panic: ") || strings.Contains(message, ": panic: ") {
		return panicFrames.ReplaceAllString(message, "")
	}
	return message
}

var sourceLine = regexp.MustCompile(`[\w./-]+\.(go|rs|ts|js|py|java):\d+`)

// Source returns the first file:line in cause, or "".
func Source(cause string) string { return sourceLine.FindString(cause) }
