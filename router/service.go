package router

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
)

// MaxServiceBody limits the body of a service call, and by default that of its response.
const MaxServiceBody = 1 << 20

// MaxFetchBody limits the body of a fetch, and of any response that arrives in one piece.
const MaxFetchBody = 8 << 20

// ServiceRequest is one attempt of a function's call to a service.
type ServiceRequest struct {
	Namespace      string // of the job
	Job            string // the caller, as in functions.Job.Name
	Service        *functions.Service
	Method, Path   string
	Header         [][2]string // names and values
	Body           []byte
	IdempotencyKey string // the same in all attempts
	Fetch          bool   // a workflow made the request by URL
	Stream         string // "", abi.StreamAlways or abi.StreamAuto
	Callee         string // if the service is a job, the UID that it must have; see WrongCallee
	Era            string // opaque; a job that is the service gets it if the call may repeat one from after a restored backup
}

// Timeout limits the attempt. For a streamed response, it limits each wait for data.
func (r *ServiceRequest) Timeout() time.Duration {
	if (r.Fetch || r.Stream != "") && !r.Service.HasTimeout() {
		return 5 * time.Minute
	}
	return r.Service.Timeout
}

// MaxResponse limits the body of a response that is not streamed, and each part of one that is.
func (r *ServiceRequest) MaxResponse() int64 {
	switch {
	case r.Service.MaxResponse > 0:
		return min(r.Service.MaxResponse, MaxFetchBody)
	case r.Fetch:
		return MaxFetchBody
	}
	return MaxServiceBody
}

// ServiceResponse is a service's response with any status. Header names are in lower case.
type ServiceResponse struct {
	Status int
	Header [][2]string
	Body   []byte
	// Rest is set if the response is streamed. Body is then its first part.
	Rest ServiceStream
	// Unsent is set with an error if the request cannot have taken effect.
	Unsent bool
	// Resent is set if the request was also sent on an earlier connection, which broke.
	Resent bool
}

// ServiceStream is the remainder of a streamed response. The caller must end the request's context
// to release it.
type ServiceStream interface {
	// Next waits for the next part, which the caller owns. It returns io.EOF after the last one.
	Next() ([]byte, error)
}

// CallService sends a request within its timeout. The function sees the text of an error,
// so it must not contain secrets. If only the body is unusable, the response has the status.
type CallService func(context.Context, *ServiceRequest) (ServiceResponse, error)

// ErrPermanent marks an error of CallService that a retry cannot fix.
var ErrPermanent = errors.New("not retried")

// ErrWaiting marks an error of CallService if the service is a job that cannot respond yet. The
// request is repeated after a short delay, and the attempt does not count.
var ErrWaiting = errors.New("waiting")
