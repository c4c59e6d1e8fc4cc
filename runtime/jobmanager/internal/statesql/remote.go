package statesql

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// maxSchemas limits the entries of a schemaCache.
	maxSchemas = 256
	// maxRemoteColumns limits the values of all remote functions of a job.
	maxRemoteColumns = 100_000
)

// remoteSchema is the set of values that remote functions have stored. They declare neither their
// names nor their values, so only the state shows them.
type remoteSchema map[functions.StateKey]bool

// schemaCache remembers the schema of the files that it has read, so that a query reads only newer
// files to find its tables.
type schemaCache struct {
	mu      sync.Mutex
	entries map[string]cachedSchema // by source.id
}

// cachedSchema is immutable.
type cachedSchema struct {
	schema remoteSchema
	files  map[string]bool
}

func (c *schemaCache) discover(ctx context.Context, s *source) (remoteSchema, error) {
	if len(s.job.Endpoints()) == 0 {
		return nil, nil
	}
	c.mu.Lock()
	before := c.entries[s.id]
	c.mu.Unlock()
	after, unread := cachedSchema{remoteSchema{}, map[string]bool{}}, *s.Snapshot
	maps.Copy(after.schema, before.schema)
	unread.Manifest, unread.Lookups = new(*s.Manifest), nil
	for _, files := range []*[]checkpoint.FileRef{&unread.Manifest.Bases, &unread.Manifest.Deltas} {
		*files = slices.DeleteFunc(slices.Clone(*files), func(f checkpoint.FileRef) bool {
			after.files[f.Name] = true
			return before.files[f.Name]
		})
	}
	if err := after.schema.read(ctx, &source{Snapshot: &unread, now: s.now}); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxSchemas {
		c.entries = map[string]cachedSchema{}
	}
	c.entries[s.id] = after
	return after.schema, nil
}

func (r remoteSchema) read(ctx context.Context, s *source) error {
	var values statefun.Values
	return s.scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.Remote}}, stored.Each(func(e *stored.Entry) error {
		function, _ := functions.UserAddress(e.Function, e.Owner)
		err := values.Decode(e.Value, 0)
		for i := range values {
			r[functions.StateKey{Function: function, State: string(values[i].Name)}] = true
		}
		if len(r) > maxRemoteColumns {
			return sqlquery.Errorf(sqlquery.CodeLimit, "the job's remote functions have more than %d columns; use weir state export", maxRemoteColumns)
		}
		return err
	}))
}

func remoteTables(s *source, schema remoteSchema) (all []sqlquery.Table) {
	values := map[functions.TypeName][]string{}
	for _, endpoint := range s.job.Endpoints() {
		values[endpoint.Functions] = nil
	}
	for value := range schema {
		values[value.Function] = append(values[value.Function], value.State)
	}
	for function, names := range values {
		if function.Name == functions.Wildcard || s.job.EndpointFor(function) == nil {
			continue
		}
		slices.Sort(names)
		t := sqlquery.Table{
			Name: function.String(), Kind: "function", Description: "One row per key of a remote function.",
			Columns: []sqlquery.Column{text(sqlquery.KeyColumn, "")}, Keyed: true,
			Scan: func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
				return scanRemote(ctx, s, function, names, key, rows)
			},
		}
		for _, name := range names {
			t.Columns = append(t.Columns, untyped(name, ""))
		}
		all = append(all, t)
	}
	return all
}

func scanRemote(ctx context.Context, s *source, function functions.TypeName, names []string, key []byte, rows *sqlquery.Rows) error {
	id, known := s.Dictionary.StateID(function.AnyName(), functions.RemoteState)
	if !known {
		return nil
	}
	prefix := functions.AppendRemoteKey(nil, function.Name, nil)
	if key != nil {
		key = functions.AppendRemoteKey(nil, function.Name, key)
	}
	var values statefun.Values
	return s.scan(ctx, stored.Filter{IDs: slices.Values([]uint16{id}), Owner: key, Prefix: prefix}, stored.Each(func(e *stored.Entry) error {
		if err := values.Decode(e.Value, s.now); err != nil || len(values) == 0 {
			return err
		}
		rows.Text(e.Key[len(prefix):])
		for _, name := range names {
			if i := values.Index([]byte(name)); i >= 0 {
				addReadable(rows, remoteValue(&values[i]))
			} else {
				rows.Null()
			}
		}
		return rows.End()
	}))
}

// remoteValue corrects the forms of Readable that would compare wrongly.
func remoteValue(v *statefun.Value) any {
	var number string
	switch r := v.Readable().(type) {
	case float32:
		number = strconv.FormatFloat(float64(r), 'g', -1, 32) // so that 0.1 equals 0.1
	case string:
		if number = r; strings.HasSuffix(string(v.Type), "/string") { // or else it is infinite or NaN
			return r
		}
	case json.RawMessage:
		if r[0] <= ' ' && !bytes.ContainsAny(r, "{[") { // Protobuf's tags can be JSON white space
			return v.Bytes
		}
		return r
	default:
		return r
	}
	f, _ := strconv.ParseFloat(number, 64) // Go formatted it
	return f
}

// addReadable adds a value that was decoded for display.
func addReadable(rows *sqlquery.Rows, value any) {
	switch v := value.(type) {
	case bool:
		rows.Bool(v)
	case int64:
		rows.Int(v)
	case float64:
		rows.Float(v)
	case string:
		rows.Text([]byte(v))
	case json.RawMessage:
		rows.JSON(v)
	case time.Time:
		rows.Time(v)
	case []byte:
		rows.Blob(v)
	default:
		rows.Null()
	}
}
