package outbound

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

const idempotencyHeader = "idempotency-key"

const maxHeaderBytes = 16 << 10

// methods omits TRACE, which would echo the secret headers, and CONNECT.
var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}

// reservedPrefixes start the names of headers that Weir sets, or by which a proxy or a framework
// may route a request to another URL.
var reservedPrefixes = []string{idempotencyHeader, "forwarded", "x-forwarded-", "x-original-", "x-rewrite-", "x-http-", "x-method-", "x-envoy-"}

func reserved(header string) bool {
	normal := strings.ReplaceAll(strings.ToLower(header), "_", "-") // CGI treats them alike
	return slices.ContainsFunc(reservedPrefixes, func(p string) bool { return strings.HasPrefix(normal, p) })
}

// Check validates a Request op of the given function. A fetch is validated later, so that an invalid
// one fails only its step.
func Check(job *functions.Job, caller *plan.Function, op *abi.Op) error {
	if err := check(job.Service(string(op.Target)), caller, op); err != nil {
		return fmt.Errorf("call to service %.255q: %w", op.Target, err)
	}
	return nil
}

func check(service *functions.Service, caller *plan.Function, op *abi.Op) error {
	stream, cancels := string(abi.PseudoHeader(op.Ext, abi.HeaderStream)), IsCancel(op)
	fetches := len(op.Target) == 0 && caller.Workflow != nil
	switch {
	case (stream != "" || cancels || fetches) && !caller.Edition.ExtendsCalls():
		return errors.New("fetching, streaming and cancelling need edition 2; see weir help editions")
	case stream != "" && stream != abi.StreamAlways && stream != abi.StreamAuto:
		return fmt.Errorf("stream mode %.16q is unknown", stream)
	case cancels && (caller.Workflow != nil || len(abi.PseudoHeader(op.Ext, abi.HeaderTag)) == 0):
		return errors.New("only a function's call with a tag can be cancelled")
	case fetches:
		return nil
	case service == nil:
		return errors.New("module.yaml does not declare it")
	case cancels:
		return nil
	}
	if err := checkContent(string(op.Type), op.Ext, op.Value, router.MaxServiceBody); err != nil {
		return err
	}
	if err := checkPath(service, string(op.Key)); err != nil {
		return err
	}
	for name := range functions.HTTPHeaders(op.Ext) {
		switch isKey := strings.EqualFold(string(name), idempotencyHeader); {
		case !reserved(string(name)):
		case !isKey || caller.Workflow == nil:
			return fmt.Errorf("a function cannot set header %s", name)
		case service.Job != "":
			return fmt.Errorf("a call to a job takes effect once without header %s; remove it", name)
		}
	}
	if caller.Workflow != nil { // the result goes to the step
		return nil
	}
	return caller.CheckReceiver(op.Topic)
}

func checkContent(method string, ext, body []byte, maxBody int) error {
	switch {
	case !slices.Contains(methods, method):
		return fmt.Errorf("method %.16q is not one of %v", method, methods)
	case len(body) > maxBody:
		return fmt.Errorf("the body has %d bytes; the limit is %d", len(body), maxBody)
	case len(ext) > maxHeaderBytes:
		return fmt.Errorf("the headers and the tag have %d bytes; the limit is %d", len(ext), maxHeaderBytes)
	}
	for name, value := range functions.HTTPHeaders(ext) {
		if err := functions.CheckHeader(string(name), string(value)); err != nil {
			return err
		}
	}
	return nil
}
