package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// renewal makes the expiry of temporary credentials a failure that is retried. Renewing them early
// would not be enough, because clocks differ and the issuer can be unavailable.
type renewal struct {
	cache     *aws.CredentialsCache // nil if requests are not signed through a cache
	temporary atomic.Bool           // the cache has returned credentials that expire
}

// send runs one request, and discards the credentials if it failed because they have expired.
func (r *renewal) send(ctx context.Context, request func(context.Context) error) error {
	if r.cache == nil {
		return request(ctx)
	}
	used, err := r.cache.Retrieve(ctx)
	if err != nil {
		err = fmt.Errorf("get credentials: %w", err)
		if r.temporary.Load() {
			return &lostError{error: err}
		}
		return err
	}
	r.temporary.Store(used.CanExpire)
	err = request(ctx)
	if err == nil || !used.CanExpire || fateOf(err) != refused || !used.Expired() && !reportsExpiry(err) {
		return err
	}
	r.cache.Invalidate()
	return &lostError{error: err}
}

// reportsExpiry reports whether S3 refused a session token as expired. The response to a HEAD
// request has only a status.
func reportsExpiry(err error) bool {
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && isHead(err) {
		return response.HTTPStatusCode() == http.StatusBadRequest
	}
	api, ok := errors.AsType[smithy.APIError](err)
	return ok && (api.ErrorCode() == "ExpiredToken" || api.ErrorCode() == "TokenRefreshRequired")
}
