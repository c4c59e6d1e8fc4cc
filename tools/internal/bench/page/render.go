package page

import (
	_ "embed"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"
)

// ResultsPage is the generated page, relative to the repository root.
const ResultsPage = "docs/benchmarks.md"

//go:embed benchmarks.tmpl
var layout string

// Publish copies the results in dir to PublishedDir, and regenerates the results page and the
// README's table. If the results are incomplete or of several commits, it writes nothing.
func Publish(dir string) error {
	r, err := load(dir)
	if err != nil {
		return err
	}
	page, err := renderPart("page", r)
	if err != nil {
		return err
	}
	headline, err := renderPart("headline", r)
	if err != nil {
		return err
	}
	for name, text := range r.files {
		err = errors.Join(err, os.WriteFile(filepath.Join(PublishedDir, name), text, 0o644))
	}
	return errors.Join(err, os.WriteFile(ResultsPage, []byte(page), 0o644), Splice("README.md", headline))
}

func renderPart(name string, data any) (string, error) {
	t, err := template.New("page").Funcs(template.FuncMap{
		"version":  versionOf,
		"number":   func(v float64) number { return number(v) },
		"quotient": quotient,
	}).Parse(layout)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	err = t.ExecuteTemplate(&text, name, data)
	return text.String(), err
}

// number prints with three significant digits and thousands separators.
type number float64

func (n number) String() string {
	v, _ := strconv.ParseFloat(strconv.FormatFloat(float64(n), 'g', 3, 64), 64) // always parses
	text := strconv.FormatFloat(v, 'f', -1, 64)
	for i := len(text) - 3; v >= 1000 && i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
