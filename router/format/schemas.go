package format

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/internal/registry"
)

const (
	// maxSchemas limits the cache, because damaged records can name any ID.
	maxSchemas = 1000
	// failureTTL is how long an unknown schema is remembered. It may be registered later.
	failureTTL = 10 * time.Second
)

// lookup is a schema, or the reason that its records are invalid.
type lookup struct {
	schema *registry.Schema
	err    error
}

type schemaSet map[int]lookup

// load adds the given IDs. It stops if the registry is unavailable, and can then be called again.
func (s schemaSet) load(ctx context.Context, client *registry.Client, ids []int) error {
	for _, id := range ids {
		if _, done := s[id]; done {
			continue
		}
		schema, err := client.ByID(ctx, id)
		if errors.Is(err, ErrUnavailable) {
			return err
		}
		s[id] = lookup{schema, err}
	}
	return nil
}

// schemaCache holds the schemas of one Decoder.
type schemaCache struct {
	client *registry.Client
	known  schemaSet
	swept  time.Time
}

func (c *schemaCache) add(loaded schemaSet) { maps.Copy(c.known, loaded) }

// expire must not run between appendMissing and toJSON.
func (c *schemaCache) expire() {
	if full := len(c.known) > maxSchemas; full || time.Since(c.swept) > failureTTL {
		maps.DeleteFunc(c.known, func(_ int, l lookup) bool { return full || l.err != nil })
		c.swept = time.Now()
	}
}

func (c *schemaCache) appendMissing(ids []int, data []byte) []int {
	id, framed := registry.ID(data)
	if _, known := c.known[id]; framed && !known && !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	return ids
}

// toJSON decodes data that has a schema ID, which only Avro and Protobuf require. c may be nil.
func (c *schemaCache) toJSON(data []byte, format string) ([]byte, error) {
	if id, framed := registry.ID(data); framed && c != nil {
		found := c.known[id]
		if found.err != nil {
			return nil, found.err
		}
		return found.schema.Decode(data)
	}
	if format == functions.FormatAvro || format == functions.FormatProtobuf {
		return nil, fmt.Errorf("format is %s, but the data does not start with a zero byte and a schema ID", format)
	}
	return data, nil
}
