package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"github.com/weir-run/weir/internal/guest/values"
)

// Schemas and records come from tenants, so each limit is checked before the work that it bounds.
const (
	maxSchemaBytes = 2 << 20 // of a schema and its references together
	maxReferences  = 256
	maxNameBytes   = 1024
	maxPlanSteps   = 1 << 19 // to match a writer schema with a reader schema

	maxAvroDepth     = 1000
	maxProtobufDepth = 100

	maxProtobufTokens    = 250_000
	maxProtobufNameBytes = 32 << 20 // of all fully qualified names together

	maxDecimalScale = 16383 // as in PostgreSQL
	maxDecimalBytes = 8 << 10

	// stepsPerByte bounds work that has no output, such as skipping fields or trying union branches.
	stepsPerByte = 8
	// copiedPerStep is the number of bytes that take about as long to copy as one value to convert.
	copiedPerStep = 64

	maxHeaderBytes     = 3 << 20 // of the record names of one value
	maxHeaderNameBytes = 1<<16 - 1

	// maxTreeBytes bounds a value that a library parses into a tree, by the estimates below.
	maxTreeBytes = 64 << 20
	objectBytes  = 256
	memberBytes  = 48
)

var (
	errTooDeep      = errors.New("the value is nested too deeply")
	errTooManySteps = errors.New("the value takes too many steps to convert")
	errTreeTooLarge = fmt.Errorf("the value has too many elements to convert in %d MiB of memory", maxTreeBytes>>20)
)

// checkTreeSize estimates the memory that JSON text takes after parsing.
func checkTreeSize(text []byte) error {
	if values.Exceeds(text, objectBytes, memberBytes, maxTreeBytes) {
		return errTreeTooLarge
	}
	return nil
}

// parseJSON returns generic values in which numbers keep their text.
func parseJSON(text []byte) (v any, err error) {
	if err := checkTreeSize(text); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 {
		return nil, errors.New("text follows the JSON value")
	}
	return v, nil
}

// protobufToken also matches unterminated comments and strings, so that no text is scanned twice.
var protobufToken = regexp.MustCompile(`^\s*(//.*|/\*(?s:.*?)(?:\*/|$)|"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|\w+|\S)`)

// protobufSize measures source files for the compiler, which has no limits and cannot be cancelled.
type protobufSize struct{ tokens, nameBytes int }

func (s *protobufSize) add(text string) error {
	scopes := []int{0}    // upper bounds for the length of each open scope's full name
	longest, dots := 0, 0 // the longest name so far, and the dots in the current statement
	for {
		match := protobufToken.FindStringSubmatch(text)
		if match == nil {
			return nil
		}
		text = text[len(match[0]):]
		switch token, scope := match[1], scopes[len(scopes)-1]; token[0] {
		case '/', '"', '\'':
		case '{', '[', '<':
			s.nameBytes += scope
			scopes, dots = append(scopes, scope+longest), 0
		case '}', ']', '>':
			scopes = scopes[:max(len(scopes)-1, 1)]
		case ';', ',', ':':
			s.nameBytes += scope
			dots = 0
		case '.':
			dots++
		default:
			longest = max(longest, len(token))
		}
		switch s.tokens++; {
		case s.tokens > maxProtobufTokens:
			return fmt.Errorf("it has more than %d tokens", maxProtobufTokens)
		case len(scopes)+dots > maxProtobufDepth:
			return fmt.Errorf("it is nested more than %d levels deep", maxProtobufDepth)
		case longest > maxNameBytes || s.nameBytes > maxProtobufNameBytes:
			return errors.New("its names are too long")
		}
	}
}
