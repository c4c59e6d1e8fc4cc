package deploy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// uploadTimeout bounds the reading of a module: the largest one over one megabyte per second.
const uploadTimeout = time.Minute

// uploadInput takes the body as a stream: huma reads it into memory only when a field asks for it.
type uploadInput struct{ body io.Reader }

// Resolve gets the stream from huma.
func (in *uploadInput) Resolve(ctx huma.Context) []error {
	// A connection that cannot have deadlines (a test recorder) has none to stall either.
	_ = ctx.SetReadDeadline(time.Now().Add(uploadTimeout))
	in.body = ctx.BodyReader()
	return nil
}

func (a *API) registerModules(api huma.API) {
	huma.Register(api, huma.Operation{
		OperationID: "upload-module",
		Extensions:  needs(access.Deployer, inAnyNamespace),
		Method:      http.MethodPost,
		Path:        "/v1/modules",
		Summary:     "Upload a module",
		Description: "Validates the WASM module in the request body and stores it under its digest. Repeating an upload is safe.",
		Tags:        []string{"modules"},
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/wasm": {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}},
		}},
		Errors: []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity},
	}, func(ctx context.Context, in *uploadInput) (*body[Uploaded], error) {
		// Each step has its own time limit, apart from the wait for the compiler.
		return unbounded(ctx, func(ctx context.Context) (Uploaded, error) { return a.guard.upload(ctx, in.body) })
	})
	huma.Register(api, huma.Operation{
		OperationID: "get-module",
		Extensions:  needs(access.Viewer, inAnyNamespace),
		Method:      http.MethodGet,
		Path:        "/v1/modules/{digest}",
		Summary:     "Describe a module",
		Description: "Returns the functions and states of a stored module. A 404 response means that it must be uploaded.",
		Tags:        []string{"modules"},
		Errors:      []int{http.StatusNotFound},
	}, func(ctx context.Context, in *moduleInput) (*body[Uploaded], error) {
		return within(ctx, prepareTimeout, func(ctx context.Context) (Uploaded, error) { return a.describe(ctx, in.Digest) })
	})
	huma.Register(api, huma.Operation{
		OperationID: "download-module",
		Extensions:  needs(access.Deployer, inAnyNamespace),
		Method:      http.MethodGet,
		Path:        "/v1/modules/{digest}/content",
		Summary:     "Download a module",
		Tags:        []string{"modules"},
		Errors:      []int{http.StatusNotFound},
	}, func(ctx context.Context, in *moduleInput) (*moduleContent, error) {
		module, err := a.readModule(ctx, in.Digest)
		return &moduleContent{ContentType: "application/wasm", Body: module}, answer(err)
	})
}

type moduleInput struct {
	Digest string `path:"digest" maxLength:"71" doc:"Module digest, as sha256:HEX."`
}

type moduleContent struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}

// readModule returns a module that the caller may use.
func (a *API) readModule(ctx context.Context, digest string) ([]byte, error) {
	var module []byte
	err := a.guard.checkModule(ctx, digest)
	if err == nil {
		module, err = a.cfg.Modules.Get(digest)
	}
	switch {
	case errors.Is(err, ErrNoModule):
		return nil, newProblem(http.StatusNotFound, "no-such-module", "no such module",
			digest+" is not stored; upload it with POST /v1/modules")
	case errors.Is(err, checkpoint.ErrDamaged): // 404 has clients upload it, which replaces the file
		return nil, newProblem(http.StatusNotFound, "no-such-module", "the stored module is corrupt",
			digest+" is corrupt on the server's disk; upload it with POST /v1/modules")
	}
	return module, err
}

func (a *API) describe(ctx context.Context, digest string) (Uploaded, error) {
	module, err := a.readModule(ctx, digest)
	if err != nil {
		return Uploaded{}, err
	}
	description, err := a.cfg.Modules.Describe(forUploader(ctx), digest)
	return Uploaded{Digest: digest, Bytes: int64(len(module)), Existed: true, Description: description}, err
}
