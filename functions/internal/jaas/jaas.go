// Package jaas parses sasl.jaas.config with the syntax of Kafka's Java client:
//
//	LoginModuleClass controlFlag name=value ... ;
//
// The text contains passwords, so errors never quote any of it.
package jaas

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Entry is one login module.
type Entry struct {
	Class   string
	Options map[string]string
}

// Parse returns the only entry in text. Beyond what Java accepts, the final semicolon is optional,
// options may be separated by commas or the backslashes of a .properties file, and an unquoted
// value may contain ${...}.
func Parse(text string) (Entry, error) {
	tokens := scan(text)
	if end := slices.Index(tokens, semicolon); end >= 0 {
		if end != len(tokens)-1 {
			return Entry{}, errors.New("text follows the semicolon; only one login module is allowed")
		}
		tokens = tokens[:end]
	}
	flags := []string{"required", "requisite", "sufficient", "optional"}
	if len(tokens) < 2 || !slices.Contains(flags, strings.ToLower(tokens[1].text)) {
		return Entry{}, errors.New(`expected a login module class followed by "required"`)
	}
	entry := Entry{Class: tokens[0].text, Options: map[string]string{}}
	for rest := tokens[2:]; len(rest) > 0; {
		name := strings.TrimLeft(rest[0].text, `,\`)
		if name == "" {
			rest = rest[1:]
			continue
		}
		if len(rest) < 3 || rest[1] != equals || rest[2].kind != word {
			return Entry{}, fmt.Errorf(`option %d is not of the form name="value"`, len(entry.Options)+1)
		}
		if rest[2].beforeSlash {
			return Entry{}, fmt.Errorf(`the value of option %d contains "/" and must be quoted`, len(entry.Options)+1)
		}
		entry.Options[name], rest = rest[2].text, rest[3:]
	}
	return entry, nil
}

type kind uint8

const (
	word kind = iota
	punctuation
)

type token struct {
	kind kind
	text string
	// beforeSlash marks an unquoted word that a comment cuts off along with the rest of the entry.
	beforeSlash bool
}

var (
	semicolon = token{kind: punctuation, text: ";"}
	equals    = token{kind: punctuation, text: "="}

	lexeme = regexp.MustCompile(`(?s)` + strings.Join([]string{
		`/\*.*?(?:\*/|$)`, `/[^\r\n]*`, // a single slash also starts a comment
		`"((?:[^"\\\r\n]|\\.)*)(?:"|[\r\n])`, `'((?:[^'\\\r\n]|\\.)*)(?:'|[\r\n])`,
		`((?:\$\{[^}]*\}|[^\x00-\x20;=/"'])+)`,
		`[;="']`, // a quote matches here only if it is never closed
	}, "|"))
	escape = regexp.MustCompile(`(?s)\\(?:[0-3][0-7]{2}|[0-7]{1,2}|.)`)
)

func scan(text string) []token {
	var tokens []token
	matches := lexeme.FindAllStringSubmatch(text, -1)
	for i, m := range matches {
		switch {
		case m[3] != "":
			cut := i == len(matches)-2 && strings.Contains(text, m[3]+"/")
			tokens = append(tokens, token{text: m[3], beforeSlash: cut && matches[i+1][0][0] == '/'})
		case m[0][0] == '/':
		case len(m[0]) == 1:
			tokens = append(tokens, token{kind: punctuation, text: m[0]})
		default:
			tokens = append(tokens, token{text: escape.ReplaceAllStringFunc(m[1]+m[2], unescape)})
		}
	}
	return tokens
}

// unescape follows java.io.StreamTokenizer: an unknown escape stands for the character itself.
func unescape(sequence string) string {
	if code, err := strconv.ParseUint(sequence[1:], 8, 8); err == nil {
		return string(rune(code))
	}
	if i := strings.Index("abfnrtv", sequence[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return sequence[1:]
}
