package router

import (
	"context"
	"errors"

	"github.com/weir-run/weir/functions"
)

// MaxServiceBody limits the body of a service call and of its response.
const MaxServiceBody = 1 << 20

// ServiceRequest is one attempt of a function's call to a service.
type ServiceRequest struct {
	Namespace      string // of the job
	Service        *functions.Service
	Method, Path   string
	Header         [][2]string // names and values
	Body           []byte
	IdempotencyKey string // the same in all attempts
}

// ServiceResponse is a service's response with any status. Header names are in lower case.
type ServiceResponse struct {
	Status int
	Header [][2]string
	Body   []byte
}

// CallService sends a request within the service's timeout. The function sees the text of an error,
// so it must not contain secrets. If only the body is unusable, the response has the status.
type CallService func(context.Context, *ServiceRequest) (ServiceResponse, error)

// ErrPermanent marks an error of CallService that a retry cannot fix.
var ErrPermanent = errors.New("not retried")
