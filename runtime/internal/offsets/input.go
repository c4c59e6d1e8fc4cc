package offsets

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

// input is a source in a list of versions.
type input struct {
	Source
	spec *functions.Ingress
	kind string
	// reads has no Ingress. It selects topics, streams or, for a file ingress, paths. It is the same for
	// all ingresses of a registered kind.
	reads Source
	age   int // index of the first version that has it
}

// inputs returns the distinct inputs of the jobs, each with the first ingress that has it.
func inputs(jobs ...*functions.Job) (all []input) {
	seen := map[input]bool{}
	for age, job := range jobs {
		for i := range job.Ingresses {
			spec := &job.Ingresses[i]
			for _, t := range spec.Topics {
				in := input{Source: Source{spec.ID, t.Topic, t.Pattern}, kind: spec.Connector().Kind, reads: selection(spec, &t)}
				if !seen[in] {
					seen[in] = true
					in.spec, in.age = spec, age
					all = append(all, in)
				}
			}
		}
	}
	return all
}

// globToken matches one element of a pattern of filepath.Match.
var globToken = regexp.MustCompile(`(?s)\[(?:\\.|[^\]])*\]|\\?.`)

func selection(spec *functions.Ingress, t *functions.IngressTopic) Source {
	switch {
	case spec.Settings != nil:
		return Source{Topic: spec.Settings.Kind}
	case spec.File == nil:
		return Source{Topic: t.Topic, Pattern: t.Pattern}
	case !strings.ContainsAny(spec.File.Path, `*?[\`):
		return Source{Topic: spec.File.Path}
	}
	return Source{Pattern: globToken.ReplaceAllStringFunc(spec.File.Path, func(token string) string {
		switch token[0] {
		case '*':
			return "[^/]*"
		case '?':
			return "[^/]"
		case '[':
			return token
		}
		return regexp.QuoteMeta(strings.TrimPrefix(token, `\`))
	})}
}

func (in input) same(other input) bool {
	return in.Source == other.Source && in.kind == other.kind && in.reads == other.reads
}

// overlaps reports whether a record may belong to both inputs. Two patterns are compared by their
// literal prefixes and suffixes, which can give a false positive but no false negative.
func (in input) overlaps(other input) bool {
	a, b := in.reads, other.reads
	switch {
	case in.kind != other.kind:
		return false
	case a.Pattern == "":
		return b.matches(a.Topic)
	case b.Pattern == "":
		return a.matches(b.Topic)
	}
	either := func(test func(s, part string) bool, x, y string) bool { return test(x, y) || test(y, x) }
	return either(strings.HasPrefix, a.prefix(), b.prefix()) && either(strings.HasSuffix, a.suffix(), b.suffix())
}

// covers reports whether in is known to read all that two overlapping inputs have in common.
func (in input) covers(a, b input) bool {
	if topic := cmp.Or(a.reads.Topic, b.reads.Topic); topic != "" {
		return in.reads.matches(topic)
	}
	return in.reads == a.reads || in.reads == b.reads
}

func has(all []input, s Source) bool {
	return slices.ContainsFunc(all, func(in input) bool { return in.Source == s })
}

func filter(all []input, keep func(input) bool) []input {
	return slices.DeleteFunc(slices.Clone(all), func(in input) bool { return !keep(in) })
}

// Reads reports whether an ingress names a topic, or has a pattern that matches it.
func Reads(in *functions.Ingress, topic string) bool {
	return slices.ContainsFunc(in.Topics, func(t functions.IngressTopic) bool { return Source{Topic: t.Topic, Pattern: t.Pattern}.matches(topic) })
}

func (s Source) matches(topic string) bool {
	if s.Pattern == "" {
		return s.Topic == topic
	}
	matched, _ := regexp.MatchString("^(?:"+s.Pattern+")$", topic) // validated with the job
	return matched
}

func (s Source) prefix() (prefix string) {
	if re, err := regexp.Compile(s.Pattern); err == nil {
		prefix, _ = re.LiteralPrefix()
	}
	return prefix
}

func (s Source) suffix() string {
	re, err := syntax.Parse(s.Pattern, syntax.Perl)
	if err != nil {
		return ""
	}
	if re.Op == syntax.OpConcat {
		re = re.Sub[len(re.Sub)-1]
	}
	if re.Op != syntax.OpLiteral || re.Flags&syntax.FoldCase != 0 {
		return ""
	}
	return string(re.Rune)
}
