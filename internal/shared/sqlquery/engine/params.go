package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// parameterNames returns the name or number by which each parameter gets its value. Unlike in SQLite,
// named parameters take no number, and $2 is the second value wherever it first appears.
func (s *statement) parameterNames() ([]string, error) {
	names := make([]string, sqlite.Xsqlite3_bind_parameter_count(s.tls, s.handle))
	position, bare := 0, map[string]bool{}
	for i := range names {
		name := libc.GoString(sqlite.Xsqlite3_bind_parameter_name(s.tls, s.handle, int32(i+1)))
		if names[i] = strconv.Itoa(position + 1); name != "" {
			names[i] = name[1:]
		}
		if _, err := strconv.Atoi(names[i]); err == nil {
			position++
		}
		if was, seen := bare[names[i]]; seen && (was || name == "") {
			return nil, sqlquery.Errorf(sqlquery.CodeInvalid, "parameter %s is both a ? and a numbered parameter; number all of them or none", names[i])
		}
		bare[names[i]] = name == ""
	}
	return names, nil
}

// bind sets all parameters. A missing one is an error, although SQLite would take it as NULL.
func (s *statement) bind(params json.RawMessage) error {
	names, err := s.parameterNames()
	if err != nil {
		return err
	}
	values, array := map[string]json.RawMessage{}, []json.RawMessage(nil)
	if json.Unmarshal(params, &array) != nil && json.Unmarshal(params, &values) != nil {
		return sqlquery.Errorf(sqlquery.CodeInvalid, "params must be an array or an object")
	}
	for i, value := range array {
		values[strconv.Itoa(i+1)] = value
	}
	unused := maps.Clone(values)
	for i, name := range names {
		if values[name] == nil {
			return sqlquery.Errorf(sqlquery.CodeInvalid, "parameter %.100s has no value", name)
		}
		if err := s.bindValue(int32(i+1), values[name]); err != nil {
			return sqlquery.Errorf(sqlquery.CodeInvalid, "parameter %.100s: %v", name, err)
		}
		delete(unused, name)
	}
	if len(unused) > 0 {
		return sqlquery.Errorf(sqlquery.CodeInvalid, "the query has no parameter %.100s", slices.Sorted(maps.Keys(unused))[0])
	}
	return nil
}

// bindValue binds valid JSON. Arrays and objects are bound as text, except for {"base64": ...}.
// SQLite's calls cannot fail, because the index is valid and they do not copy.
func (s *statement) bindValue(i int32, value json.RawMessage) error {
	text := string(value)
	switch value[0] {
	case 'n':
		return nil
	case 't', 'f':
		sqlite.Xsqlite3_bind_int(s.tls, s.handle, i, libc.Bool32(value[0] == 't'))
		return nil
	case '"':
		_ = json.Unmarshal(value, &text) // it is a valid string
	case '[':
	case '{':
		var object map[string][]byte
		err := json.Unmarshal(value, &object)
		if blob, ok := object["base64"]; ok && len(object) == 1 {
			sqlite.Xsqlite3_bind_blob(s.tls, s.handle, i, s.text(string(blob)), int32(len(blob)), 0)
			return err
		}
	default:
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			sqlite.Xsqlite3_bind_int64(s.tls, s.handle, i, n)
		} else if f, err := strconv.ParseFloat(text, 64); err == nil && bytes.ContainsAny(value, ".eE") {
			sqlite.Xsqlite3_bind_double(s.tls, s.handle, i, f)
		} else {
			return errors.New("the number is out of range; pass it as a string")
		}
		return nil
	}
	sqlite.Xsqlite3_bind_text(s.tls, s.handle, i, s.text(text), int32(len(text)), 0)
	return nil
}
