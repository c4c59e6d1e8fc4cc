// Package registry loads schemas from a Confluent-compatible Schema Registry, and converts records
// between its wire format and JSON.
package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/weir-run/weir/functions"
)

// ErrUnavailable marks a failure that says nothing about the schema, such as a timeout or rejected
// credentials. The caller should retry.
var ErrUnavailable = errors.New("schema registry is unavailable")

// ErrUnknownID marks a schema ID that the registry does not have, which is the record's fault.
var ErrUnknownID = errors.New("is not in the registry")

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
	if notFound(err) {
		return fmt.Errorf("schema registry %s returned HTTP 404 for /schemas/types; check its url", c.url)
	}
	if err != nil {
		return c.failure("request", err)
	}
	return nil
}

// ByID loads the schema that a record was written with. Numeric IDs are unique only within a
// context, which the registry derives from the subject.
func (c *Client) ByID(ctx context.Context, id ID, subject string) (*Schema, error) {
	found, err := c.lookup(ctx, id, subject)
	if notFound(err) && !id.isGUID && subject != contextOf(subject) { // another subject name strategy
		subject = contextOf(subject)
		found, err = c.lookup(ctx, id, subject)
	}
	if notFound(err) || errors.Is(err, ErrUnknownID) {
		return nil, fmt.Errorf("schema %v %w at %s", id, ErrUnknownID, c.url)
	}
	if err == nil && found.Subject == "" && len(found.References) > 0 {
		found.Subject, err = c.owner(ctx, id, subject)
	}
	if err != nil {
		return nil, c.failure("schema "+id.String(), err)
	}
	schema, err := c.compile(ctx, found, "")
	if err != nil && !errors.Is(err, ErrUnavailable) {
		return nil, fmt.Errorf("schema %v: %w", id, err)
	}
	return schema, err
}

func (c *Client) lookup(ctx context.Context, id ID, subject string) (found sr.SubjectSchema, err error) {
	switch {
	case id.isGUID:
		return c.api.SchemaByGUID(ctx, id.String())
	case id.number < 0:
		return found, ErrUnknownID
	}
	err = c.api.Do(sr.WithParams(ctx, sr.Subject(subject)), http.MethodGet, "/schemas/ids/"+id.String(), nil, &found)
	return found, err
}

// owner returns a subject in the context of a schema, for a response that named none. A registry
// that lacks these routes has no contexts either.
func (c *Client) owner(ctx context.Context, id ID, subject string) (string, error) {
	path := "/schemas/ids/" + id.String() + "/versions"
	if id.isGUID {
		path = "/schemas/guids/" + id.String() + "/ids"
	}
	var owners []struct{ Subject, Context string }
	err := c.api.Do(sr.WithParams(ctx, sr.Subject(subject), sr.ShowDeleted), http.MethodGet, path, nil, &owners)
	if response, ok := errors.AsType[*sr.ResponseError](err); ok && Transient(response.StatusCode) {
		return "", err
	}
	if _, unreachable := errors.AsType[*url.Error](err); unreachable {
		return "", err
	}
	if len(owners) == 0 || contextOf(subject) != "" && !id.isGUID {
		return subject, nil
	}
	return cmp.Or(owners[0].Subject, ":"+strings.Trim(owners[0].Context, ":")+":"), nil
}

// Transient reports whether an HTTP status means that the registry is overloaded or down.
func Transient(status int) bool {
	return status == http.StatusTooManyRequests || status >= http.StatusInternalServerError && status != http.StatusNotImplemented
}

// contextOf returns the prefix of a subject such as ":.prod:orders-value", or "" for the default
// context.
func contextOf(subject string) string {
	if rest, ok := strings.CutPrefix(subject, ":."); ok {
		if name, _, _ := strings.Cut(rest, ":"); name != "" {
			return ":." + name + ":"
		}
	}
	return ""
}

// Qualify puts a subject into the context of another one, unless it names a context itself.
func Qualify(subject, parent string) string {
	if strings.HasPrefix(subject, ":.") {
		return subject
	}
	return contextOf(parent) + subject
}

// Latest loads the latest version of a subject. If format is Avro or Protobuf, it must match.
func (c *Client) Latest(ctx context.Context, subject, format, message string) (*Schema, error) {
	latest, err := c.api.SchemaByVersion(ctx, subject, -1)
	if latest.Subject = cmp.Or(latest.Subject, subject); err == nil && latest.Type == sr.TypeAvro {
		var byID sr.SubjectSchema // Apicurio omits the type when it is asked by subject
		if byID, err = c.lookup(ctx, ID{number: latest.ID}, latest.Subject); byID.Schema.Schema == latest.Schema.Schema {
			latest.Schema = byID.Schema
		}
	}
	if err != nil {
		return nil, c.failure("subject "+subject, err)
	}
	if format == functions.FormatAvro && latest.Type != sr.TypeAvro || format == functions.FormatProtobuf && latest.Type != sr.TypeProtobuf {
		return nil, fmt.Errorf("subject %s has type %v, but format is %s", subject, latest.Type, format)
	}
	latest.Subject = Qualify(latest.Subject, subject)
	return c.compile(ctx, latest, message)
}

// ForTopic loads the schema to write a topic with. If the egress has its own schema, ForTopic
// registers it, or only checks its compatibility if dryRun is set.
func (c *Client) ForTopic(ctx context.Context, spec *functions.Encoding, topic string, dryRun bool) (*Schema, error) {
	subject := cmp.Or(spec.Subject, topic+"-value")
	if spec.Schema == "" {
		return c.Latest(ctx, subject, spec.Format, spec.Message)
	}
	own := source{Schema: sr.Schema{Schema: spec.Schema, Type: sr.TypeAvro}, message: spec.Message, strict: true}
	if spec.Format == functions.FormatProtobuf {
		own.Type = sr.TypeProtobuf
	}
	schema, err := own.compile()
	if err != nil {
		return nil, err
	}
	if dryRun {
		return schema, c.checkCompatible(ctx, subject, own.Schema)
	}
	if schema.id, err = c.api.RegisterSchema(ctx, subject, own.Schema, -1, -1); err != nil {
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
	case notFound(err):
		return fmt.Errorf("%s is not in the registry at %s", what, c.url)
	case response.StatusCode == http.StatusConflict || response.StatusCode == http.StatusUnprocessableEntity:
		return fmt.Errorf("the registry at %s rejected %s: %.300q", c.url, what, response.Message)
	}
	return fmt.Errorf("%w: %s returned HTTP %d", ErrUnavailable, response.URL, response.StatusCode)
}

func notFound(err error) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	return ok && response.ErrorCode/100 == http.StatusNotFound
}

// references collects the schemas that one schema refers to, directly or not.
type references struct {
	client *Client
	seen   map[string]bool
	bytes  int
	all    []dependency
}

func (rs *references) load(ctx context.Context, parent sr.SubjectSchema) error {
	rs.bytes += len(parent.Schema.Schema)
	for _, r := range parent.References {
		rs.bytes += len(r.Name) + len(r.Subject) + memberBytes
	}
	if rs.bytes > maxSchemaBytes {
		return errSchemaTooLarge
	}
	for _, r := range parent.References {
		if rs.seen[r.Name] {
			continue
		}
		if rs.seen[r.Name] = true; len(rs.seen) > maxReferences {
			return fmt.Errorf("the schema has more than %d references", maxReferences)
		}
		subject := Qualify(r.Subject, parent.Subject)
		referenced, err := rs.client.api.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), subject, r.Version)
		if err != nil {
			return rs.client.failure(fmt.Sprintf("version %d of subject %.200s", r.Version, subject), err)
		}
		text := referenced.Schema.Schema
		if err := rs.load(ctx, sr.SubjectSchema{Subject: subject, Schema: sr.Schema{Schema: text, References: referenced.References}}); err != nil {
			return err
		}
		rs.all = append(rs.all, dependency{r.Name, text})
	}
	return nil
}

func (c *Client) compile(ctx context.Context, found sr.SubjectSchema, message string) (*Schema, error) {
	rs := references{client: c, seen: map[string]bool{}}
	if err := rs.load(ctx, found); err != nil {
		return nil, err
	}
	schema, err := (&source{Schema: found.Schema, dependencies: rs.all, message: message}).compile()
	if err == nil {
		schema.id = found.ID
	}
	return schema, err
}
