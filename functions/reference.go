package functions

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// Lookup brings the value behind a reference: scheme "env" with the name of a variable for ${env:NAME}, scheme "file"
// with a path for ${file:PATH}. An error says why there is none; it is shown to the user, so it never holds the value.
type Lookup func(scheme, name string) (string, error)

// maxReferencedBytes bounds a referenced file: a secret or an address is small, and a wrong path must not fill the memory.
const maxReferencedBytes = 64 << 10

// FromHost looks references up in the environment and the files of this machine. Relative paths start at dir. One line
// end is cut from the end of a file, because editors put it there.
func FromHost(dir string) Lookup {
	return func(scheme, name string) (string, error) {
		switch scheme {
		case "env":
			value, ok := os.LookupEnv(name)
			if !ok {
				return "", fmt.Errorf("environment variable %s is not set", name)
			}
			return value, nil
		case "file":
			if !filepath.IsAbs(name) {
				name = filepath.Join(dir, name)
			}
			f, err := os.Open(name)
			if err != nil {
				return "", err
			}
			return readReferenced(f)
		}
		return "", fmt.Errorf("unknown reference type: %s", scheme)
	}
}

// SecretPrefix begins the names of the variables that a job may refer to.
const SecretPrefix = "WEIR_SECRET_"

// ForJobs looks up what jobs refer to on a server. A job is written by whoever may deploy, and says which broker gets what is found; so
// that is nothing but variables that begin with SecretPrefix, which env looks up, and files in dir or below it. Relative paths start at
// dir, and links do not lead out of it. Without a dir there are no files.
func ForJobs(dir string, env func(name string) (value string, ok bool)) Lookup {
	return func(scheme, name string) (string, error) {
		switch {
		case scheme == "env" && !strings.HasPrefix(name, SecretPrefix):
			return "", fmt.Errorf("a job can read only server environment variables that start with %s; set %[1]s%s there", SecretPrefix, name)
		case scheme == "env":
			value, ok := env(name)
			if !ok {
				return "", fmt.Errorf("environment variable %s is not set on the server", name)
			}
			return value, nil
		case dir == "":
			return "", errors.New("a job can read only files in the server's secrets directory; set one with --secrets-dir")
		}
		if filepath.IsAbs(name) {
			inside, err := filepath.Rel(dir, name)
			if err != nil {
				return "", err
			}
			name = inside
		}
		f, err := os.OpenInRoot(dir, name)
		if err != nil {
			return "", fmt.Errorf("in the server's secrets directory: %w", err)
		}
		return readReferenced(f)
	}
}

// readReferenced reads a file and closes it.
func readReferenced(f *os.File) (string, error) {
	defer f.Close() // it was only read
	b, err := io.ReadAll(io.LimitReader(f, maxReferencedBytes+1))
	if err != nil {
		return "", err
	}
	if len(b) > maxReferencedBytes {
		return "", fmt.Errorf("file %s is larger than %d bytes", f.Name(), maxReferencedBytes)
	}
	text := strings.TrimSuffix(string(b), "\n")
	return strings.TrimSuffix(text, "\r"), nil
}

// ResolveSecret replaces the references in a value that a Job keeps unresolved, such as SASL.Password. The result is
// for the connection being made: it is never stored, logged or put into an error. $${ stands for a literal ${.
func ResolveSecret(ref string, lookup Lookup) (string, error) { return expand(ref, limited(lookup)) }

// maxResolvedBytes limits the values of all references in one file or secret.
const maxResolvedBytes = 1 << 20

// limited returns a Lookup that fails after it has returned maxResolvedBytes.
func limited(lookup Lookup) Lookup {
	if lookup == nil {
		return nil
	}
	total := 0
	return func(scheme, name string) (string, error) {
		if total > maxResolvedBytes {
			return "", fmt.Errorf("references expand to more than %d bytes", maxResolvedBytes)
		}
		value, err := lookup(scheme, name)
		total += len(value)
		return value, err
	}
}

// errNoLookup reports a reference where there is nothing to look it up in.
var errNoLookup = errors.New("references are not resolved here; write the value itself")

// expand replaces ${env:NAME} and ${file:PATH} in text.
func expand(text string, lookup Lookup) (string, error) {
	if !strings.Contains(text, "${") {
		return text, nil
	}
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, "${")
		if !found {
			b.WriteString(text)
			return b.String(), nil
		}
		if escaped, ok := strings.CutSuffix(before, "$"); ok {
			b.WriteString(escaped + "${")
			text = rest
			continue
		}
		b.WriteString(before)
		inside, after, closed := strings.Cut(rest, "}")
		scheme, name, named := strings.Cut(inside, ":")
		if !closed || !named || name == "" || scheme != "env" && scheme != "file" {
			return "", errors.New("malformed reference; write ${env:NAME} or ${file:PATH}, or $${ for a literal ${")
		}
		if lookup == nil {
			return "", fmt.Errorf("${%s:%s}: %w", scheme, name, errNoLookup)
		}
		value, err := lookup(scheme, name)
		if err != nil {
			return "", fmt.Errorf("${%s:%s}: %w", scheme, name, err)
		}
		b.WriteString(value)
		text = after
	}
}

// literal reports whether text holds no reference at all, so that it stands in the source in clear.
func literal(text string) bool {
	return text != "" && !strings.Contains(strings.ReplaceAll(text, "$${", ""), "${")
}
