// Package registry loads schemas from a Confluent-compatible Schema Registry, and converts records
// between its wire format and JSON.
package registry

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/weir-run/weir/functions"
)

const (
	headerBytes   = 5 // a zero byte and the big-endian schema ID
	maxReferences = 256
)

// ErrUnavailable marks a failure that says nothing about the schema, such as a timeout or rejected
// credentials. The caller should retry.
var ErrUnavailable = errors.New("schema registry is unavailable")

// ID returns the schema ID of a record's key or value.
func ID(data []byte) (id int, ok bool) {
	if len(data) < headerBytes || data[0] != 0 {
		return 0, false
	}
	return int(int32(binary.BigEndian.Uint32(data[1:]))), true
}

type codec interface {
	toJSON(payload []byte) ([]byte, error)
	appendFromJSON(b, value []byte) ([]byte, error)
}

// jsonCodec passes on the payload of a JSON Schema record without validating it.
type jsonCodec struct{}

func (jsonCodec) toJSON(payload []byte) ([]byte, error)          { return payload, nil }
func (jsonCodec) appendFromJSON(b, value []byte) ([]byte, error) { return append(b, value...), nil }

// Schema is a compiled schema. It is safe for concurrent use.
type Schema struct {
	id    int
	codec codec
}

// Decode converts data that has this schema's ID to JSON.
func (s *Schema) Decode(data []byte) ([]byte, error) {
	value, err := s.codec.toJSON(data[headerBytes:])
	if err != nil {
		return nil, fmt.Errorf("the data does not match schema %d: %w", s.id, err)
	}
	return value, nil
}

// Encode converts JSON to the wire format.
func (s *Schema) Encode(value []byte) ([]byte, error) {
	header := binary.BigEndian.AppendUint32(make([]byte, 1, headerBytes+len(value)), uint32(s.id))
	data, err := s.codec.appendFromJSON(header, value)
	if err != nil {
		return nil, fmt.Errorf("the value is not JSON that matches schema %d: %w", s.id, err)
	}
	return data, nil
}

// Client reads one registry. It caches nothing.
type Client struct {
	url string
	api *sr.Client
}

// New returns a client that calls authorize before each request.
func New(url string, transport *http.Client, authorize func(*http.Request) error) (*Client, error) {
	api, err := sr.NewClient(sr.URLs(url), sr.HTTPClient(transport), sr.PreReq(authorize), sr.UserAgent("weir"))
	return &Client{url: url, api: api}, err
}

// Ping checks that the registry responds and accepts the credentials.
func (c *Client) Ping(ctx context.Context) error {
	_, err := c.api.SupportedTypes(ctx)
	if response, ok := errors.AsType[*sr.ResponseError](err); ok && response.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("schema registry %s rejected the credentials; check username and password", c.url)
	}
	if err != nil {
		return c.failure("request", err)
	}
	return nil
}

// ByID loads the schema that a record was written with.
func (c *Client) ByID(ctx context.Context, id int) (*Schema, error) {
	if id < 0 {
		return nil, fmt.Errorf("schema ID %d is invalid", id)
	}
	source, err := c.api.SchemaByID(ctx, id)
	if err != nil {
		return nil, c.failure(fmt.Sprintf("schema %d", id), err)
	}
	return c.compile(ctx, id, source, "")
}

// ForTopic loads the schema to write a topic with. If the egress has its own schema, ForTopic
// registers it, or only checks its compatibility if dryRun is set.
func (c *Client) ForTopic(ctx context.Context, spec *functions.Encoding, topic string, dryRun bool) (*Schema, error) {
	subject := cmp.Or(spec.Subject, topic+"-value")
	source := sr.Schema{Schema: spec.Schema, Type: sr.TypeAvro}
	if spec.Format == functions.FormatProtobuf {
		source.Type = sr.TypeProtobuf
	}
	if spec.Schema == "" {
		latest, err := c.api.SchemaByVersion(ctx, subject, -1)
		if err == nil { // Apicurio omits the type when it is asked by subject
			latest.Schema, err = c.api.SchemaByID(ctx, latest.ID)
		}
		if err != nil {
			return nil, c.failure("subject "+subject, err)
		}
		if latest.Type != source.Type {
			return nil, fmt.Errorf("subject %s has type %v, but format is %s", subject, latest.Type, spec.Format)
		}
		return c.compile(ctx, latest.ID, latest.Schema, spec.Message)
	}
	schema, err := c.compile(ctx, 0, source, spec.Message)
	if err != nil {
		return nil, err
	}
	if dryRun {
		return schema, c.checkCompatible(ctx, subject, source)
	}
	if schema.id, err = c.api.RegisterSchema(ctx, subject, source, -1, -1); err != nil {
		return nil, c.failure("the schema for subject "+subject, err)
	}
	return schema, nil
}

// checkCompatible returns an error only if the registry says that it would reject the schema.
func (c *Client) checkCompatible(ctx context.Context, subject string, source sr.Schema) error {
	if _, err := c.api.LookupSchema(ctx, subject, source); err == nil {
		return nil
	}
	if result, err := c.api.CheckCompatibility(ctx, subject, -1, source); err == nil && !result.Is {
		return fmt.Errorf("the schema is incompatible with the latest version of subject %s", subject)
	}
	return nil
}

// failure classifies an error. A plain 404 is not proof of an unknown schema: a wrong URL or a
// proxy returns one too, and must not turn a whole topic into dead letters.
func (c *Client) failure(what string, err error) error {
	response, ok := errors.AsType[*sr.ResponseError](err)
	switch {
	case !ok:
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case response.ErrorCode/100 == http.StatusNotFound:
		return fmt.Errorf("%s is not in the registry at %s", what, c.url)
	case response.StatusCode == http.StatusConflict || response.StatusCode == http.StatusUnprocessableEntity:
		return fmt.Errorf("the registry at %s rejected %s: %.300q", c.url, what, response.Message)
	}
	return fmt.Errorf("%w: %s returned HTTP %d", ErrUnavailable, response.URL, response.StatusCode)
}

// dependency is a referenced schema.
type dependency struct{ name, text string }

// dependencies returns the schemas that source refers to, each after its own dependencies.
func (c *Client) dependencies(ctx context.Context, source sr.Schema, seen map[string]bool) (all []dependency, err error) {
	for _, r := range source.References {
		if seen[r.Name] {
			continue
		}
		if seen[r.Name] = true; len(seen) > maxReferences {
			return nil, fmt.Errorf("the schema has more than %d references", maxReferences)
		}
		referenced, err := c.api.SchemaByVersion(ctx, r.Subject, r.Version)
		if err != nil {
			return nil, c.failure(fmt.Sprintf("version %d of subject %s", r.Version, r.Subject), err)
		}
		nested, err := c.dependencies(ctx, referenced.Schema, seen)
		if err != nil {
			return nil, err
		}
		all = slices.Concat(all, nested, []dependency{{r.Name, referenced.Schema.Schema}})
	}
	return all, nil
}

func (c *Client) compile(ctx context.Context, id int, source sr.Schema, message string) (*Schema, error) {
	dependencies, err := c.dependencies(ctx, source, map[string]bool{})
	if err != nil {
		return nil, err
	}
	schema := &Schema{id: id, codec: jsonCodec{}}
	switch source.Type {
	case sr.TypeAvro:
		schema.codec, err = newAvro(source.Schema, dependencies)
	case sr.TypeProtobuf:
		schema.codec, err = newProtobuf(context.WithoutCancel(ctx), source.Schema, dependencies, message)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot compile the %v schema: %w", source.Type, err)
	}
	return schema, nil
}
