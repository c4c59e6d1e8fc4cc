// Package yamlfile reads module.yaml and the server configuration into a tree with positions.
//
// It handles encodings, document markers, anchors and merge keys, and enforces the limits for both
// kinds of file. Limits are checked before parsing, because the parser's time and memory grow
// with the square of the nesting depth.
package yamlfile

import (
	"errors"
	"fmt"
	"strings"
)

// MaxBytes is the size limit of a file. Callers need to read only one byte more.
const MaxBytes = 256 << 10

const (
	maxDocuments = 512
	maxTokens    = 20_000 // per document
	maxDepth     = 32
	// maxPathBytes limits a key plus its parent keys, which the parser copies for every value.
	maxPathBytes = 1024
	// maxAliasBytes limits the text that all aliases of a file stand for.
	maxAliasBytes = MaxBytes
)

// Position is a line and column, both counted from 1.
type Position struct{ Line, Column int }

// ErrUnresolved marks a failed lookup by a caller that needs only a job's routes and schedules. The
// job's parser then ignores problems in other settings, so its result must not be deployed.
var ErrUnresolved = errors.New("topics and schedules need their values in a test too")

// Error describes why a file cannot be read.
type Error struct {
	Position
	Message string
	Hint    string // may be empty
}

func (e *Error) Error() string { return fmt.Sprintf("%d:%d: %s", e.Line, e.Column, e.Message) }

func (at Position) errorf(hint, format string, args ...any) error {
	return &Error{at, fmt.Sprintf(format, args...), hint}
}

// Kind is the type of a Node. Its value is a phrase for error messages.
type Kind string

// The kinds of node. Numbers are scalars: the caller knows which type it expects.
const (
	Null    Kind = "empty"
	Bool    Kind = "true or false"
	Scalar  Kind = "a single value"
	List    Kind = "a list"
	Mapping Kind = "a mapping"
)

// Node is a YAML value. An alias shares the node of its anchor, so nodes must not be modified.
type Node struct {
	Position
	Kind   Kind
	Text   string  // of a Scalar or Bool
	Items  []*Node // of a List
	Fields []Field // of a Mapping, with merge keys applied

	size, depth int // with aliases expanded
}

// Field is an entry of a mapping. Its position is that of the key.
type Field struct {
	Position
	Key   string
	Value *Node
}

// Parse returns the non-empty documents of a file. An alias may refer to an anchor in an earlier
// document. The error is an *Error.
func Parse(source []byte) ([]*Node, error) {
	text, err := decode(source)
	if err != nil {
		return nil, err
	}
	documents, err := split(text)
	if err != nil {
		return nil, err
	}
	var roots []*Node
	b := builder{anchors: map[string]*Node{}}
	for _, b.document = range documents {
		body, err := b.document.parse()
		if err != nil {
			return nil, err
		}
		root, err := b.build(body, Position{b.document.offset + 1, 1})
		if err != nil {
			return nil, err
		}
		if root.Kind != Null {
			roots = append(roots, root)
		}
	}
	return roots, nil
}

// ParseBool reads the YAML 1.2 and 1.1 spellings of a boolean, for a setting that expects one.
func ParseBool(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "yes", "on":
		return true, true
	case "false", "no", "off":
		return false, true
	}
	return false, false
}
