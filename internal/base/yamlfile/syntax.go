package yamlfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// parse returns the body of the document, or nil if it is empty.
func (d document) parse() (ast.Node, error) {
	tokens := slices.DeleteFunc(lexer.Tokenize(strings.Join(d.lines, "\n")), func(t *token.Token) bool {
		return t.Type == token.CommentType
	})
	if err := d.checkTokens(tokens); err != nil {
		return nil, err
	}
	// The builder reports duplicate keys, with line numbers that count from the top of the file.
	file, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if syntax, ok := errors.AsType[yaml.Error](err); ok {
		return nil, d.position(syntax.GetToken()).errorf(d.syntaxHint(), "not valid YAML: %s", syntax.GetMessage())
	}
	switch {
	case err != nil:
		return nil, d.position(nil).errorf("", "not valid YAML: %v", err)
	case len(file.Docs) == 0:
		return nil, nil
	}
	return file.Docs[0].Body, nil
}

// syntaxHint points out mistakes of copying and pasting that the parser's message does not explain.
func (d document) syntaxHint() string {
	for i, line := range d.lines {
		switch number := d.offset + i + 1; {
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf("line %d has a no-break space (U+00A0); replace it with a space", number)
		case strings.HasPrefix(line, "\t"):
			return fmt.Sprintf("line %d starts with a tab; indent with spaces", number)
		case strings.HasPrefix(line, "```"):
			return fmt.Sprintf("remove the Markdown code fence on line %d", number)
		}
	}
	return ""
}

// position returns where t is in the file. The parser counts past the end of some broken input.
func (d document) position(t *token.Token) Position {
	if t == nil || t.Position == nil {
		return Position{d.offset + 1, 1}
	}
	return Position{d.offset + max(min(t.Position.Line, len(d.lines)), 1), max(t.Position.Column, 1)}
}

var standardTags = []string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!map", "!!seq"}

// checkTokens enforces the limits and rejects unsupported syntax.
func (d document) checkTokens(tokens token.Tokens) error {
	open := nesting{{}}
	for i, t := range tokens {
		at, next := d.position(t), tokens[min(i+1, len(tokens)-1)]
		level := open.step(t, next, at.Column)
		switch {
		case i >= maxTokens:
			return at.errorf("", "the document has more than %d tokens", maxTokens)
		case level.depth > maxDepth:
			return at.errorf("", "nested deeper than %d levels", maxDepth)
		case level.pathBytes > maxPathBytes:
			return at.errorf("", "the key and its parent keys are longer than %d bytes", maxPathBytes)
		case t.Type == token.StringType && strings.HasSuffix(t.Value, "$") && next.Type == token.MappingStartType:
			return at.errorf(`put the value in quotes, as in "${env:NAME}"`, "${...} must be quoted inside { } and [ ]")
		case t.Type == token.TagType && !slices.Contains(standardTags, t.Value):
			return at.errorf(`remove the tag; put a value that starts with "!" in quotes`, "this YAML tag is not supported")
		case t.Type == token.SequenceEntryType && next.Type != t.Type && d.position(next).Column == at.Column:
			// The parser would take the next key for the item's value.
			return at.errorf(`remove the "-"`, "the list item is empty")
		case t.Type == token.MappingKeyType:
			return at.errorf("write key: value", `keys that start with "?" are not supported`)
		case t.Type == token.DirectiveType || t.Type == token.DocumentEndType || t.Type == token.DocumentHeaderType:
			return at.errorf(`separate documents with a line "---"`, "unexpected %q", strings.TrimSpace(t.Value))
		}
	}
	return nil
}

// nesting is the stack of brackets, keys and list items that enclose a token. It is never empty.
type nesting []level

type level struct {
	indent    int  // 0 for a bracket; a "-" counts as deeper than a key in the same column
	brace     bool // "{", whose keys add no depth
	depth     int
	pathBytes int
}

// step moves past t and returns the innermost level.
func (n *nesting) step(t, next *token.Token, column int) level {
	switch {
	case t.Type == token.SequenceStartType || t.Type == token.MappingStartType:
		n.push(level{brace: t.Type == token.MappingStartType})
	case t.Type == token.SequenceEndType || t.Type == token.MappingEndType:
		n.dedent(1)
		*n = (*n)[:max(len(*n)-1, 1)]
	case t.Type == token.CollectEntryType:
		n.dedent(1)
	case t.Type == token.SequenceEntryType:
		n.dedent(2*column + 1)
		n.push(level{indent: 2*column + 1})
	case next.Type == token.MappingValueType && next != t:
		n.dedent(2 * column)
		n.push(level{indent: 2 * column, pathBytes: len(t.Value)})
	}
	return n.top()
}

func (n *nesting) top() level { return (*n)[len(*n)-1] }

func (n *nesting) dedent(indent int) {
	for n.top().indent >= indent {
		*n = (*n)[:len(*n)-1]
	}
}

func (n *nesting) push(l level) {
	parent := n.top()
	l.depth, l.pathBytes = parent.depth, l.pathBytes+parent.pathBytes
	if !parent.brace || l.indent == 0 {
		l.depth++
	}
	*n = append(*n, l)
}
