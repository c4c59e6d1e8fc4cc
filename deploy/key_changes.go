package deploy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// keyReplacer is an optional extension of Controller.
type keyReplacer interface {
	ImportState(context.Context, jobmanager.KeyEdit, io.Reader, jobmanager.FileOptions) (jobmanager.KeyChanges, error)
	RestoreKeys(context.Context, jobmanager.KeyEdit, jobmanager.KeySource) (jobmanager.KeyChanges, error)
}

var _ keyReplacer = (*jobmanager.Manager)(nil)

const (
	// importStall ends an import whose client sends nothing. Its size and duration have no limit.
	importStall = 5 * time.Minute
	// maxKeyListBytes has room for about 1 million keys.
	maxKeyListBytes = 32 << 20
)

// KeyChange has the parameters that imports and restores share. huma ignores unexported embedded types.
type KeyChange struct {
	FunctionPath
	Asker
	DryRun          bool `query:"dryRun" doc:"Report what would happen, and change nothing."`
	AllowUnreadable bool `query:"allowUnreadable" doc:"Store values that the running version cannot decode, or would partly erase."`
}

// KeyRestore is the body of a request to restore keys.
type KeyRestore struct {
	Keys     []string `json:"keys,omitempty"`
	KeyBytes [][]byte `json:"keyBytes,omitempty" doc:"Further keys, in base64."`
	States   []string `json:"states,omitempty" doc:"Restore only these states. The default is all."`
}

type keyRestoreInput struct {
	KeyChange
	At   string `query:"at" required:"true" minLength:"1" maxLength:"250" doc:"Time, checkpoint number or savepoint name to restore from."`
	Body KeyRestore
}

type importInput struct {
	KeyChange
	KeyField string   `query:"keyField" doc:"Field or column with the key. The default is key."`
	Ignore   []string `query:"ignore,explode" doc:"Fields or columns to skip."`
	Types    []string `query:"type,explode" doc:"STATE=TYPE, for each state of a remote function, and for values from before a migration."`
	file     uploadStream
}

// Resolve takes the body as a stream.
func (in *importInput) Resolve(ctx huma.Context) []error {
	in.file = uploadStream{ctx, func(title, detail string) error {
		return newProblem(http.StatusBadRequest, "import-invalid", title, detail)
	}}
	return in.Asker.Resolve(ctx)
}

// uploadStream is a request body that has importStall for each read.
type uploadStream struct {
	request huma.Context
	invalid func(title, detail string) error
}

func (u uploadStream) Read(b []byte) (int, error) {
	_ = u.request.SetReadDeadline(time.Now().Add(importStall)) // fails only without a connection
	n, err := u.request.BodyReader().Read(b)
	if err != nil && err != io.EOF {
		return n, u.invalid("the upload is incomplete", err.Error()+"; nothing was changed; send the file again")
	}
	_ = u.request.SetReadDeadline(time.Time{})
	return n, err
}

func (in *KeyChange) run(ctx context.Context, c keyReplacer, call func(jobmanager.KeyEdit) (jobmanager.KeyChanges, error)) (*body[jobmanager.KeyChanges], error) {
	if c == nil {
		return nil, unsupported("cannot import or restore keys")
	}
	function, err := in.function()
	if err != nil {
		return nil, err
	}
	return unbounded(ctx, func(ctx context.Context) (jobmanager.KeyChanges, error) {
		changes, err := call(jobmanager.KeyEdit{Job: in.Job, Function: function, DryRun: in.DryRun, By: in.by(), AllowUnreadable: in.AllowUnreadable})
		if c := callerOf(ctx); c.authorization != nil && changes.Checkpoint != 0 {
			c.audit.Detail = fmt.Sprintf("keys: %d, checkpoint: %d", changes.Keys, changes.Checkpoint)
		}
		return changes, err
	})
}

func registerKeyChanges(api huma.API, c keyReplacer) {
	failures := []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	file := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}
	huma.Register(api, huma.Operation{
		OperationID: "import-state", Method: http.MethodPost, Path: "/v1/jobs/{job}/imports/{namespace}/{function}", Tags: []string{"state"},
		Summary:     "Import the state of keys from JSON Lines or CSV",
		Description: "The body may have any size. Either all of it is committed, or nothing.",
		RequestBody: &huma.RequestBody{Content: map[string]*huma.MediaType{linesType: file, "text/csv": file}}, Errors: failures,
	}, func(ctx context.Context, in *importInput) (*body[jobmanager.KeyChanges], error) {
		options := jobmanager.FileOptions{KeyField: in.KeyField, Ignore: in.Ignore, Types: map[string]string{}}
		for _, pair := range in.Types {
			state, kind, _ := strings.Cut(pair, "=")
			if kind == "" {
				return nil, newProblem(http.StatusUnprocessableEntity, "import-invalid", "invalid type", fmt.Sprintf("%.200q is not STATE=TYPE, such as total=string or visits=io.statefun.types/int", pair))
			}
			options.Types[state] = kind
		}
		return in.run(ctx, c, func(edit jobmanager.KeyEdit) (jobmanager.KeyChanges, error) {
			return c.ImportState(ctx, edit, in.file, options)
		})
	})
	huma.Register(api, huma.Operation{
		OperationID: "restore-keys", Method: http.MethodPost, Path: "/v1/jobs/{job}/key-restores/{namespace}/{function}", Tags: []string{"state"},
		Summary:      "Return the values, maps and lists of keys to an earlier point",
		MaxBodyBytes: maxKeyListBytes, BodyReadTimeout: uploadTimeout, Errors: failures,
	}, func(ctx context.Context, in *keyRestoreInput) (*body[jobmanager.KeyChanges], error) {
		source := jobmanager.KeySource{At: in.At, Keys: in.Body.Keys, States: in.Body.States}
		for _, key := range in.Body.KeyBytes {
			source.Keys = append(source.Keys, string(key))
		}
		return in.run(ctx, c, func(edit jobmanager.KeyEdit) (jobmanager.KeyChanges, error) { return c.RestoreKeys(ctx, edit, source) })
	})
}
