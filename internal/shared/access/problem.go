package access

import (
	"errors"
	"net/http"
	"strings"

	"github.com/weir-run/weir/router"
)

// The errors of this package wrap one of these, unless the storage has failed.
var (
	ErrUnauthenticated = errors.New("not authenticated")
	ErrForbidden       = errors.New("forbidden")
	ErrUnavailable     = errors.New("cannot verify the token")
	ErrInvalid         = errors.New("invalid request")
	ErrTokenExists     = errors.New("the token already exists")
	ErrNoToken         = errors.New("no such token")
)

// Challenge is the WWW-Authenticate header of a 401 response.
const Challenge = `Bearer realm="weir"`

// Problem returns the HTTP response for an error of this package, or nil for any other error.
func Problem(err error) *router.Problem {
	for _, known := range []struct {
		err    error
		status int
		code   string
	}{
		{ErrUnauthenticated, http.StatusUnauthorized, "unauthenticated"},
		{ErrForbidden, http.StatusForbidden, "forbidden"},
		{ErrUnavailable, http.StatusServiceUnavailable, "authentication-unavailable"},
		{ErrInvalid, http.StatusUnprocessableEntity, "access-invalid"},
		{ErrTokenExists, http.StatusConflict, "token-exists"},
		{ErrNoToken, http.StatusNotFound, "unknown-token"},
	} {
		if errors.Is(err, known.err) {
			title := known.err.Error()
			return &router.Problem{Type: known.code, Status: known.status, Title: title,
				Detail: strings.ReplaceAll(err.Error(), title+": ", ""), Docs: "docs/reference/errors.md#" + known.code}
		}
	}
	return nil
}
