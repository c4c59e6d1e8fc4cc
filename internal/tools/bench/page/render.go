package page

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"text/template"
)

// ResultsPage is the generated page, relative to the repository root.
const ResultsPage = "docs/benchmarks.md"

// NotMeasured replaces a figure that the stored results lack.
const NotMeasured = "not measured"

//go:embed benchmarks.tmpl
var layout string

// results holds the files in bench/, as the template sees them.
type results struct {
	Default, Large scenarios
	JSON           JSONRun
	Six, Extras    MixRun
	Recovery       RecoveryRun
	Postgres       PostgresRun
	Workflows      WorkflowRun
	Peers          peerRuns
	Sweeps         []struct {
		Name, Cost, Taken string
		Samples           []struct {
			Label string
			Cost  number
		}
	}
}

// Publish regenerates the results page and the README's table in the repository at root.
func Publish(root string) error {
	page, headline, err := Render(root)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(root, ResultsPage), []byte(page), 0o644); err != nil {
		return fmt.Errorf("write results page: %w", err)
	}
	return Splice(filepath.Join(root, "README.md"), headline)
}

// Render returns the results page and the README's table for the results stored under root.
func Render(root string) (page, headline string, err error) {
	var r results
	for name, into := range map[string]any{
		"results": &r.Default, "large": &r.Large, "peers-json": &r.JSON, "peers": &r.Peers, "sweep": &r.Sweeps,
		"peers-six": &r.Six, "peers-extras": &r.Extras, "peers-recovery": &r.Recovery, "peers-postgres": &r.Postgres,
		"peers-workflows": &r.Workflows,
	} {
		text, err := os.ReadFile(filepath.Join(root, "bench", name+".json"))
		if err == nil {
			err = json.Unmarshal(text, into)
		}
		if err != nil {
			return "", "", fmt.Errorf("read bench/%s.json: %w", name, err)
		}
	}
	t, err := parseLayout()
	if err != nil {
		return "", "", err
	}
	var p, h strings.Builder
	err = errors.Join(t.Execute(&p, r), t.ExecuteTemplate(&h, "headline", r))
	return p.String(), h.String(), err
}

func parseLayout() (*template.Template, error) {
	return template.New("page").Funcs(template.FuncMap{
		"commit":   commit,
		"number":   func(v float64) number { return number(v) },
		"quotient": quotient,
		"ratio":    func(a, b number) number { return (a / b).round(2) },
	}).Parse(layout)
}

// number prints with three significant digits and thousands separators. NaN means not measured.
type number float64

func (n number) round(digits int) number {
	v, _ := strconv.ParseFloat(strconv.FormatFloat(float64(n), 'g', digits, 64), 64) // always parses
	return number(v)
}

func (n number) String() string {
	if math.IsNaN(float64(n)) {
		return NotMeasured
	}
	v := n.round(3)
	text := strconv.FormatFloat(float64(v), 'f', -1, 64)
	for i := len(text) - 3; v >= 1000 && i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// commit extracts Weir's version from a description such as "weir 5cace9d, go1.26.8".
func commit(versions string) string {
	_, rest, _ := strings.Cut(versions, "weir ")
	version, _, _ := strings.Cut(rest, ",")
	return version
}

// scenario is the latest stored run of one benchmark scenario.
type scenario struct {
	Scenario, Versions, Machine string
	Figures                     []struct {
		Metric string
		Value  number
	}
}

type scenarios []scenario

// Named returns a scenario's run, which has no figures if the scenario was never run.
func (all scenarios) Named(name string) scenario {
	for _, s := range all {
		if s.Scenario == name {
			return s
		}
	}
	return scenario{Scenario: name}
}

// Get returns the figure whose metric matches a regular expression. Several matches are an error.
func (s scenario) Get(pattern string) (number, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return 0, err
	}
	value, found := number(math.NaN()), ""
	for _, f := range s.Figures {
		if !re.MatchString(f.Metric) {
			continue
		}
		if found != "" {
			return 0, fmt.Errorf("%q matches both %q and %q", pattern, found, f.Metric)
		}
		value, found = f.Value, f.Metric
	}
	return value, nil
}

// Source identifies a scenario's run. It names the machine if that differs from the peer run's.
func (r results) Source(s scenario) string {
	source := "`" + s.Scenario + "` " + commit(s.Versions)
	if s.Machine != r.Peers.Full().Machine {
		source += " (" + s.Machine + ")"
	}
	return source
}
