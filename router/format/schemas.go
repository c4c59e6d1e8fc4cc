package format

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/internal/registry"
)

const (
	// The cache is limited, because damaged records can name any ID.
	maxSchemas     = 1000
	maxSchemaBytes = 64 << 20
	// failureTTL is how long an unknown schema is remembered. It may be registered later.
	failureTTL = 10 * time.Second
)

// schemaKey includes the topic, because its subject selects the registry context of the ID.
type schemaKey struct {
	id       registry.ID
	topic    string
	isKey    bool
	settings *functions.Decoding
}

// missingSchema is the error of a record that can be decoded after its schema is loaded.
type missingSchema struct{ key schemaKey }

func (m missingSchema) Error() string { return "schema " + m.key.id.String() + " is not loaded" }

// lookup is a schema, or the reason that its records are invalid.
type lookup struct {
	key            schemaKey
	schema, reader *registry.Schema
	err            error
	added          time.Time
}

// schemaCache holds the schemas of one ingress. It is not safe for concurrent use: the task
// decodes nothing between asking for a load and receiving its result.
type schemaCache struct {
	client  *registry.Client
	known   map[schemaKey]*lookup
	readers map[*functions.Decoding]*registry.Schema
	bytes   int
	last    *lookup // the last result of get, which most records share
}

// newSchemaCache returns nil if r is nil.
func newSchemaCache(r *Registry) *schemaCache {
	if r == nil {
		return nil
	}
	return &schemaCache{client: r.client, known: map[schemaKey]*lookup{}, readers: map[*functions.Decoding]*registry.Schema{}}
}

func (c *schemaCache) get(key schemaKey) (*registry.Schema, error) {
	if c.last == nil || c.last.key != key {
		c.last = c.known[key]
	}
	found := c.last
	if found == nil || found.err != nil && time.Since(found.added) > failureTTL {
		return nil, missingSchema{key}
	}
	return found.schema, found.err
}

// add always has room for two schemas, which the key and value of one record may need.
func (c *schemaCache) add(l *lookup) {
	c.last = nil
	if len(c.known) >= maxSchemas || c.bytes > maxSchemaBytes && len(c.known) > 1 {
		clear(c.known)
		clear(c.readers)
		c.bytes = 0
	}
	if l.added, c.known[l.key] = time.Now(), l; l.err == nil {
		c.bytes += l.schema.Size()
	}
	if l.reader != nil && c.readers[l.key.settings] == nil {
		c.readers[l.key.settings] = l.reader
		c.bytes += l.reader.Size()
	}
}

// load returns an error if the registry or a schema is at fault, and not the record.
func (c *schemaCache) load(ctx context.Context, key schemaKey) (_ *lookup, err error) {
	l, subject := &lookup{key: key}, key.topic+"-value"
	if key.isKey {
		subject = key.topic + "-key"
	}
	l.schema, l.err = c.client.ByID(ctx, key.id, registry.Qualify(subject, key.settings.ReaderSubject))
	if errors.Is(l.err, registry.ErrUnknownID) {
		return l, nil
	}
	if l.err != nil || key.isKey {
		return l, l.err
	}
	if l.reader = c.readers[key.settings]; l.reader == nil {
		if l.reader, err = loadReader(ctx, c.client, key.settings); l.reader == nil {
			return l, err
		}
	}
	if l.schema, err = l.schema.ReadAs(l.reader); err != nil {
		l.err = fmt.Errorf("schema %v: %w", key.id, err)
	}
	return l, nil
}

// loadReader returns nil if the settings name no reader schema.
func loadReader(ctx context.Context, client *registry.Client, d *functions.Decoding) (*registry.Schema, error) {
	if d.ReaderSubject == "" {
		return compileReader(d)
	}
	reader, err := client.Latest(ctx, d.ReaderSubject, d.Format, "")
	if err != nil {
		return nil, fmt.Errorf("readerSubject: %w", err)
	}
	if reader.IsJSON() {
		return nil, fmt.Errorf("readerSubject: %s has a JSON Schema, but must have an Avro or Protobuf schema", d.ReaderSubject)
	}
	return reader, nil
}

func compileReader(d *functions.Decoding) (*registry.Schema, error) {
	if d.ReaderSchema == "" {
		return nil, nil
	}
	isJSON := strings.IndexAny(strings.TrimSpace(d.ReaderSchema), "{[") == 0
	return registry.Compile(d.ReaderSchema, d.Format == functions.FormatProtobuf || d.Format == functions.FormatDebezium && !isJSON)
}
