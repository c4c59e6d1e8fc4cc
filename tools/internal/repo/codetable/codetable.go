// Package codetable reads the tables that declare Weir's error codes and warning codes, and writes
// their reference pages.
package codetable

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"
)

// The tables, relative to the repository's root. Each has its page next to it.
const (
	Errors   = "docs/reference/errors.yaml"
	Warnings = "docs/reference/warnings.yaml"
)

// Table is the sections of a page, in order.
type Table []Section

// Section is Markdown, followed by codes.
type Section struct {
	Text  string `yaml:"text"`
	Codes []Code `yaml:"codes"`
}

// Code declares an error or a warning.
type Code struct {
	Name   string  `yaml:"code"`
	Status []int   `yaml:"status"` // of an error; empty if the user's function chooses it
	Advice string  `yaml:"advice"`
	Causes []Cause `yaml:"causes"` // if the error has several that need different advice
}

// Cause is one reason for an error. Users recognize it by the error's title.
type Cause struct {
	Titles []string `yaml:"titles"`
	Advice string   `yaml:"advice"`
}

var validName = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)

// Parse reads and validates a table.
func Parse(text []byte) (Table, error) {
	var table Table
	if err := yaml.UnmarshalWithOptions(text, &table, yaml.Strict()); err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, code := range table.Codes() {
		switch {
		case !validName.MatchString(code.Name):
			return nil, fmt.Errorf("code %q is not lowercase words with hyphens", code.Name)
		case seen[code.Name]:
			return nil, fmt.Errorf("%s is declared twice", code.Name)
		case code.Advice == "":
			return nil, fmt.Errorf("%s has no advice", code.Name)
		}
		seen[code.Name] = true
		for _, cause := range code.Causes {
			if len(cause.Titles) == 0 || cause.Advice == "" {
				return nil, fmt.Errorf("a cause of %s lacks titles or advice", code.Name)
			}
		}
	}
	return table, nil
}

// Codes returns the codes of all sections.
func (t Table) Codes() (codes []Code) {
	for _, section := range t {
		codes = append(codes, section.Codes...)
	}
	return codes
}

// ErrorsPage returns a page with a heading for each code, which an error's docs link points to.
func (t Table) ErrorsPage() string {
	return t.page(Errors, func(code Code) string {
		var statuses []string
		for _, status := range code.Status {
			statuses = append(statuses, strconv.Itoa(status))
		}
		text := "\n### " + code.Name + "\n"
		if len(statuses) > 0 {
			text += strings.Join(statuses, " or ") + ". "
		}
		text += strings.TrimSpace(code.Advice) + "\n"
		if len(code.Causes) > 0 {
			text += "\n"
		}
		for _, cause := range code.Causes {
			text += "- `" + strings.Join(cause.Titles, "`, `") + "`: " + strings.TrimSpace(cause.Advice) + "\n"
		}
		return text
	})
}

// WarningsPage returns a page with a row for each code. A section's text ends with the header of
// its Markdown table.
func (t Table) WarningsPage() string {
	return t.page(Warnings, func(code Code) string {
		return "| `" + code.Name + "` | " + strings.TrimSpace(code.Advice) + " |\n"
	})
}

func (t Table) page(source string, entry func(Code) string) string {
	var page strings.Builder
	for _, section := range t {
		page.WriteString(strings.TrimSpace(section.Text) + "\n")
		for _, code := range section.Codes {
			page.WriteString(entry(code))
		}
		page.WriteString("\n")
	}
	return page.String() + "<!-- Generated from " + source + " by: make reference -->\n"
}
