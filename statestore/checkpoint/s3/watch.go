package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/weir-run/weir/internal/base/storagewatch"
)

// countRequest reports a request to the watch in its context.
func countRequest(r *http.Request) {
	var one storagewatch.Requests
	switch {
	case r.Method == http.MethodPut || r.Method == http.MethodPost:
		one.Write = 1
	case r.Method == http.MethodDelete:
		one.Delete = 1
	case r.URL.Query().Has("list-type"):
		one.List = 1
	default:
		one.Read = 1
	}
	storagewatch.From(r.Context()).Count(one)
}

// temporary reports whether err is a failure that may end without an operator.
func temporary(err error) bool {
	return err != nil && (fateOf(err) == rejected || fateOf(err) == unclear)
}

// causeOf describes a temporary failure in a few words.
func causeOf(err error) string {
	var api smithy.APIError
	var response *smithyhttp.ResponseError
	var network *net.OpError
	switch {
	case errors.As(err, &api) && errors.As(err, &response):
		return fmt.Sprintf("S3 returned %d %.64s", response.HTTPStatusCode(), api.ErrorCode())
	case errors.As(err, &network):
		return network.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "no response"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection was closed"
	}
	return fmt.Sprintf("%.300s", err)
}
