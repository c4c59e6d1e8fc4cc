package runtimetest

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

// Effect adds any op to the invocation.
func (c *Call) Effect(op abi.Op) { c.writer.Op(&op) }

// FailureCode is an error that fails an invocation with a code of the ABI.
type FailureCode uint16

func (c FailureCode) Error() string { return fmt.Sprintf("failure code %d", uint16(c)) }

func codeOf(err error) uint16 {
	if code, ok := errors.AsType[FailureCode](err); ok {
		return uint16(code)
	}
	return abi.CodeError
}
