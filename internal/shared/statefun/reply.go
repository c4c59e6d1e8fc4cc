package statefun

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// The protocol has neither replies nor terminal errors. On an endpoint that replies, they are messages
// to these function types.
const (
	callerType = "weir/caller" // its ID is valid for one call
	errorType  = "weir/error"  // its ID is an HTTP status
)

// Caller returns the address that takes the reply to a request.
func Caller(id []byte) Address {
	namespace, name, _ := bytes.Cut([]byte(callerType), []byte("/"))
	return Address{namespace, name, id}
}

// Terminal is a function's terminal error.
type Terminal struct {
	Code uint16 // see abi.TerminalStatus
	Text string
}

// IsTerminal reports whether op is addressed as a terminal error.
func IsTerminal(op abi.Op) bool { return string(op.Target) == errorType }

// ResolveReplies turns the message to the Caller with the given ID into a reply. The ID is nil if no
// request awaits one. If the function has sent a terminal error, none of its effects may be applied.
func (r *Response) ResolveReplies(caller []byte) (*Terminal, error) {
	var invalid error
	replied := false
	for i := range r.Ops {
		op := &r.Ops[i]
		switch isError := IsTerminal(*op); {
		case op.Kind == abi.Egress || !isError && string(op.Target) != callerType:
		case op.Kind == abi.Later:
			invalid = fmt.Errorf("a message to %s cannot be delayed; send it at once, or let a workflow do the waiting", op.Target)
		case isError:
			return terminalOf(op)
		case caller == nil || !bytes.Equal(op.Key, caller):
			invalid = errors.New("a message to " + callerType + " is not for the current request; reply in the invocation that gets the request, or let a workflow do the waiting")
		case replied:
			invalid = errors.New("the function sent two messages to its caller; a request takes one reply")
		default:
			*op, replied = replyOf(op), true
		}
	}
	return nil, invalid
}

func terminalOf(op *abi.Op) (*Terminal, error) {
	status, err := strconv.Atoi(string(op.Key))
	if err != nil || status < 400 || status > 499 {
		return nil, fmt.Errorf("a message to %s has the ID %.64q; use an HTTP status from 400 to 499", errorType, op.Key)
	}
	return &Terminal{Code: abi.CodeTerminal + uint16(status-400), Text: string(MessageText(op.Type, op.Value))}, nil
}

// replyOf unwraps primitive values, because HTTP clients and workflows do not get a value's type.
func replyOf(op *abi.Op) abi.Op {
	body, contentType := MessageText(op.Type, op.Value), "application/octet-stream"
	switch {
	case string(op.Type) != stringType && json.Valid(body) && utf8.Valid(body):
		contentType = "application/json"
	case Primitive(string(op.Type)):
		contentType = "text/plain; charset=utf-8"
	}
	return abi.Op{Kind: abi.Reply, Value: body, Ext: abi.AppendHeader(nil, "content-type", contentType)}
}
