package deployplan

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// NameOf returns the name by which a user accepts a loss, such as
// "unread $.phone in state user of app/user". Users keep these in module.yaml, so their form is fixed.
func NameOf(l *Loss) string {
	subject := "messages for " + strings.TrimSuffix(l.Function+"#"+l.Handler, "#")
	switch {
	case l.Service != "":
		subject = "calls to " + l.Service
	case l.State != "":
		subject = "state " + l.State + " of " + l.Function
	}
	if l.Field != "" {
		subject = l.Field + " in " + subject
	}
	return l.Kind + " " + subject
}

// Acceptances are the losses that a user accepts for one change of version.
//
// A line is the name of a loss, optionally followed by a remark in parentheses. In its field, .* stands
// for any one key of an object. A line that the replaced version has too is spent and accepts nothing.
// Otherwise it would also accept the loss of a later field or state that reuses the name.
type Acceptances struct {
	spent []string
	lines []acceptance
}

type acceptance struct {
	line    string
	pattern *regexp.Regexp // nil if the line is spent or is not UTF-8
	used    bool
	// requested is set if the line is from the request, and not from module.yaml.
	requested bool
}

var remark = regexp.MustCompile(` \([^()]*\)$`)

const anyKey = `(?:\.[\w$-]+|\.\*|\["(?:[^"\\]|\\.)*"\])`

// NewAcceptances takes the acceptLoss of the replaced version and of the next one.
func NewAcceptances(spent, lines []string) *Acceptances {
	a := &Acceptances{spent: spent}
	for _, line := range lines {
		if slices.Contains(spent, line) {
			a.lines = append(a.lines, acceptance{line: line})
		} else {
			a.add(line, false)
		}
	}
	return a
}

// Add adds a line of the request, which counts even if the replaced version has it.
func (a *Acceptances) Add(line string) { a.add(line, true) }

func (a *Acceptances) add(line string, requested bool) {
	name := regexp.QuoteMeta(remark.ReplaceAllString(strings.TrimSpace(line), ""))
	pattern, _ := regexp.Compile("^" + strings.ReplaceAll(name, `\.\*`, anyKey) + "$")
	a.lines = append(a.lines, acceptance{line: line, pattern: pattern, requested: requested})
}

// Accept reports whether a line accepts the named loss, and marks that line as used.
func (a *Acceptances) Accept(name string) bool {
	at := slices.IndexFunc(a.lines, func(l acceptance) bool { return l.pattern != nil && l.pattern.MatchString(name) })
	if at >= 0 {
		a.lines[at].used = true
	}
	return at >= 0
}

// Notes says of each line whether it has accepted a loss.
func (a *Acceptances) Notes() (notes []string) {
	for _, l := range a.lines {
		switch {
		case l.used:
			notes = append(notes, "accepted loss: "+l.line)
		case slices.Contains(a.spent, l.line):
			notes = append(notes, "this line of acceptLoss is from an earlier version and accepts nothing, so it can be removed: "+l.line)
		default:
			notes = append(notes, "found no such loss to accept: "+l.line)
		}
	}
	return notes
}

// Setting returns the advice to accept further losses in module.yaml, with the whole setting.
func (a *Acceptances) Setting(names []string) string {
	text := "to accept the loss, set this in the spec of weir.v1/job in module.yaml:\nacceptLoss:"
	for _, line := range a.with(names) {
		if line = strings.ReplaceAll(line, "${", "$${"); !plainYAML.MatchString(line) || strings.Contains(line, " #") || strings.Contains(line, ": ") {
			line = strconv.Quote(line)
		}
		text += "\n  - " + line
	}
	return text
}

var plainYAML = regexp.MustCompile(`^[a-z]+ [ -~]*[\w)]$`)

// Command returns the advice to accept further losses in a command that takes no module.yaml. It
// repeats the command with the lines that it already has.
func (a *Acceptances) Command(command string, names []string) string {
	text := "to accept the loss, run this (in the API, use the parameter acceptLoss):\n  " + command
	var given []string
	for _, l := range a.lines {
		if l.requested {
			given = append(given, l.line)
		}
	}
	for _, name := range slices.Concat(given, names) {
		text += " \\\n    --accept-loss '" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	return text
}

// with returns the lines that are not spent, and a new line for each name.
func (a *Acceptances) with(names []string) (lines []string) {
	for _, l := range a.lines {
		if !slices.Contains(a.spent, l.line) {
			lines = append(lines, l.line)
		}
	}
	for _, name := range names {
		line := name
		for n := 2; slices.Contains(a.spent, line); n++ {
			line = fmt.Sprintf("%s (loss %d of this name)", name, n)
		}
		lines = append(lines, line)
	}
	return lines
}
