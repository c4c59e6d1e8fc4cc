package deploy

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/internal/base/membudget"
)

// bodyCopies is how many times its size reading a body takes, here and in huma.
const bodyCopies = 3

// measureBody reserves memory for a JSON body before huma parses it. A limit on its bytes is not
// enough, because each value of 2 bytes can take 100 times that.
func (a *API) measureBody(hc huma.Context, next func(huma.Context)) {
	op := hc.Operation()
	if a.cfg.Memory == nil || op.SkipValidateBody || op.MaxBodyBytes <= 0 || op.RequestBody == nil || op.RequestBody.Content["application/json"] == nil {
		next(hc)
		return
	}
	reserved, err := a.reserveBody(hc)
	if err != nil {
		refuse(hc, err)
		return
	}
	defer reserved.Release()
	next(huma.WithValue(bodyRead{hc}, bodyReservation{}, reserved))
}

// humaContext can be embedded, whereas a field named Context would hide the method of that name.
type humaContext = huma.Context

// bodyRead is a request whose body has been read ahead. It ignores huma's read deadline: net/http is
// now reading only to detect a closed connection, and would cancel the request at that deadline.
type bodyRead struct{ humaContext }

func (bodyRead) SetReadDeadline(time.Time) error { return nil }
func (b bodyRead) Unwrap() huma.Context          { return b.humaContext }

type bodyReservation struct{}

// bodyParsed releases the reservation of measureBody, because a call of the controller may be long.
func bodyParsed(ctx context.Context) {
	reserved, _ := ctx.Value(bodyReservation{}).(*membudget.Reservation)
	reserved.Release()
}

// reserveBody reads the body ahead, and leaves it and any read error for huma.
func (a *API) reserveBody(hc huma.Context) (*membudget.Reservation, error) {
	r, _ := humago.Unwrap(hc)
	op := hc.Operation()
	size := op.MaxBodyBytes
	if r.ContentLength >= 0 {
		size = min(size, r.ContentLength)
	}
	reading, err := a.cfg.Memory.Reserve(hc.Context(), bodyCopies*size, 0)
	if err != nil {
		return nil, err
	}
	if op.BodyReadTimeout > 0 {
		_ = hc.SetReadDeadline(time.Now().Add(op.BodyReadTimeout)) // fails only without a connection
	}
	text, err := io.ReadAll(io.LimitReader(r.Body, op.MaxBodyBytes))
	reading.Release()
	var rest io.Reader = r.Body
	if err != nil {
		rest = failedReader{err}
	}
	r.Body = readCloser{io.MultiReader(bytes.NewReader(text), rest), r.Body}
	if err != nil || int64(len(text)) == op.MaxBodyBytes { // huma refuses it unparsed
		return nil, nil
	}
	return a.cfg.Memory.Reserve(hc.Context(), int64(len(text))+membudget.JSONCost(text), 0)
}

type readCloser struct {
	io.Reader
	io.Closer
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }
