package format

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/registry"
)

const (
	requestTimeout   = 10 * time.Second
	maxResponseBytes = 4 << 20
)

// ErrUnavailable marks an error after which a registry request should be retried.
var ErrUnavailable = registry.ErrUnavailable

// RegistryConfig configures a Registry.
type RegistryConfig struct {
	Spec    functions.Registry
	Secrets func(reference string) (string, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error) // optional
	Log     *slog.Logger
	Cache   *RegistryCache // optional
}

// Registry is a Schema Registry client. Requests are rare, so it keeps no connection open and needs
// no Close.
type Registry struct{ client *registry.Client }

// OpenRegistry checks the credentials and certificates without connecting.
func OpenRegistry(c RegistryConfig) (*Registry, error) {
	transport := &registryTransport{config: c}
	if c.Spec.TLS != nil {
		var err error
		if transport.certs, err = certs.OpenWithSecrets(c.Spec.TLS, c.Secrets, c.Log); err != nil {
			return nil, fmt.Errorf("schemaRegistry: %w", err)
		}
	}
	if err := c.authorize(&http.Request{Header: http.Header{}}); err != nil {
		return nil, err
	}
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	cached := &cachingTransport{cache: cmp.Or(c.Cache, &RegistryCache{}), spec: c.Spec, next: transport}
	client, err := registry.New(c.Spec.URL, &http.Client{Transport: cached, Timeout: requestTimeout, CheckRedirect: noRedirects}, c.authorize)
	return &Registry{client}, err
}

func (c *RegistryConfig) authorize(r *http.Request) error {
	if c.Spec.Username+c.Spec.Password == "" {
		return nil
	}
	username, err := c.Secrets(c.Spec.Username)
	if err != nil {
		return fmt.Errorf("schemaRegistry.username: %w", err)
	}
	password, err := c.Secrets(c.Spec.Password)
	if err != nil {
		return fmt.Errorf("schemaRegistry.password: %w", err)
	}
	r.SetBasicAuth(username, password)
	return nil
}

// registryTransport uses the current certificates for each request, and limits the response.
type registryTransport struct {
	config RegistryConfig
	certs  *certs.Files
}

func (t *registryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{DialContext: t.config.Dial, DisableKeepAlives: true}
	if t.certs != nil {
		transport.TLSClientConfig = t.certs.Client()
	}
	response, err := transport.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponseBytes)
	}
	return response, err
}

// Ping checks that the registry responds and accepts the credentials.
func (r *Registry) Ping(ctx context.Context) error { return r.client.Ping(ctx) }

// CheckIngress checks the reader schemas of an ingress.
func (r *Registry) CheckIngress(ctx context.Context, spec *functions.Ingress) error {
	for i := range spec.Topics {
		if _, err := loadReader(ctx, r.client, &spec.Topics[i].Decoding); err != nil {
			return err
		}
	}
	return nil
}

// CheckEgress checks the schemas of an egress without registering any.
func (r *Registry) CheckEgress(ctx context.Context, spec *functions.Egress) error {
	for _, topic := range spec.Topics {
		if _, err := r.client.ForTopic(ctx, &spec.Encoding, topic, true); err != nil {
			return err
		}
	}
	return nil
}

// Encoder loads or registers the schema of each topic of an Avro or Protobuf egress.
func (r *Registry) Encoder(ctx context.Context, spec *functions.Egress) (_ router.Encoder, err error) {
	schemas := map[string]*registry.Schema{}
	size := 0
	for i, topic := range spec.Topics {
		if i > 0 && spec.Subject != "" {
			schemas[topic] = schemas[spec.Topics[0]]
			continue
		}
		if size > maxSchemaBytes {
			return nil, fmt.Errorf("the schemas of its topics need more than %d MiB of memory; split the egress", maxSchemaBytes>>20)
		}
		if schemas[topic], err = r.client.ForTopic(ctx, &spec.Encoding, topic, false); err != nil {
			return nil, err
		}
		if spec.Compatibility == functions.Release020 {
			schemas[topic] = schemas[topic].As020()
		}
		size += schemas[topic].Size()
	}
	return func(record *router.EgressRecord) (err error) {
		schema := schemas[string(record.Topic)]
		if schema == nil {
			return errors.New("the topic has no schema; add it to spec.topics of the egress")
		}
		record.Value, err = schema.Encode(record.Value)
		return err
	}, nil
}

// EncodeJSON is the router.Encoder of format json. It only validates the value.
func EncodeJSON(r *router.EgressRecord) error {
	if !json.Valid(r.Value) {
		return errors.New("format is json, but the value is not JSON")
	}
	return nil
}
