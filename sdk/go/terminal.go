package weir

import (
	"runtime"
	"strconv"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
)

// Terminal returns an error that is not retried, even if it is wrapped. As with any error, the
// invocation has no effects. An HTTP client gets the status and the error's text; any other message
// becomes a dead letter at once. Terminal panics unless status is 400 to 499.
func Terminal(status int, message string) error {
	if status < 400 || status > 499 {
		panic("weir: Terminal: status " + strconv.Itoa(status) + " is not between 400 and 499")
	}
	return &terminalError{uint16(abi.CodeTerminal + status - 400), message}
}

type terminalError struct {
	code    uint16
	message string
}

func (e *terminalError) Error() string { return e.message }

// failureCode returns the ABI code of an error. errors.As would add reflection to every module.
func failureCode(err error) uint16 {
	switch e := err.(type) {
	case *valueError:
		return abi.CodeValue
	case *terminalError:
		return e.code
	case interface{ Unwrap() error }:
		return failureCode(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			if code := failureCode(inner); code != abi.CodeError {
				return code
			}
		}
	}
	return abi.CodeError
}

// explainNetwork adds a hint to a failure from package net. In WASM, that package simulates an empty
// network, so its errors look as if the server were down. A failed service call has the same text.
func explainNetwork(c *Call, text string) string {
	if runtime.GOARCH != "wasm" || !strings.Contains(text, "dial tcp") || abi.PseudoHeader(c.pass.Ext(), abi.HeaderError) != nil {
		return text
	}
	return "functions have no network access; call HTTP services with weir.Service (see weir help services): " + text
}
