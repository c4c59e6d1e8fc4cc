package functions

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/yamlfile"
)

// Field declares one setting of a registered ConnectorKind.
type Field struct {
	Name     string
	Doc      string
	Type     FieldType
	Required bool
	// Default is written as in module.yaml. Jobs do not store it, so it must never change.
	Default string
	Choices []string // of a TextField; if empty, any text is allowed
	// Ports maps each scheme of a URLField to its default port.
	Ports map[string]string
	// Query lists the parameters that a URLField may have. None may name a host, file or secret.
	Query []string
	// MultiHost lets a URLField have several hosts, with commas between them.
	MultiHost bool
}

// FieldType determines how a Field is parsed, and what the namespace policy checks.
type FieldType int

// The types of fields. The policy checks those from SecretField to FileField.
const (
	TextField FieldType = iota
	IntegerField
	BooleanField
	DurationField
	SecretField // a reference that the server resolves; a literal is refused
	TLSField    // must be named tls
	HostField   // host:port
	URLField    // has a host and no password
	FileField   // an absolute path in the server's input directory
	ListField   // of texts that are not empty; its value and Default are JSON arrays
)

// ConnectorSettings holds the fields of a connector whose kind is registered.
type ConnectorSettings struct {
	Kind   string            `json:"kind"`
	ID     string            `json:"id"`
	Values map[string]string `json:"values,omitempty"` // as written, without defaults
	TLS    *TLS              `json:"tls,omitempty"`
}

// Text returns the value or the default of a field. For a SecretField, that is the reference. It
// panics if the kind has no such field. Like the other accessors, it requires valid settings.
func (s *ConnectorSettings) Text(name string) string {
	return cmp.Or(s.Values[name], s.field(name).Default)
}

func (s *ConnectorSettings) field(name string) *Field {
	fields := connectorKind(s.Kind).Fields
	return &fields[slices.IndexFunc(fields, func(f Field) bool { return f.Name == name })]
}

// List returns a ListField, or nil if it is unset.
func (s *ConnectorSettings) List(name string) (items []string) {
	_ = json.Unmarshal([]byte(s.Text(name)), &items)
	return items
}

// URL returns a URLField with its last host, and all of its hosts as host:port. These are the hosts
// that the namespace policy has checked.
func (s *ConnectorSettings) URL(name string) (u *url.URL, hosts []string) {
	return s.field(name).parseURL(s.Text(name))
}

// Int returns an IntegerField, or 0 if it is unset.
func (s *ConnectorSettings) Int(name string) int {
	n, _ := strconv.Atoi(s.Text(name))
	return n
}

// Bool returns a BooleanField, or false if it is unset.
func (s *ConnectorSettings) Bool(name string) bool {
	yes, _ := yamlfile.ParseBool(s.Text(name))
	return yes
}

// Duration returns a DurationField, or 0 if it is unset.
func (s *ConnectorSettings) Duration(name string) time.Duration {
	d, _ := parseDuration(s.Text(name))
	return d
}

// read stores the field in s if the document has it.
func (f *Field) read(o *object, s *ConnectorSettings) {
	if f.Required {
		o.required(f.Name, f.Doc)
	}
	v, text := o.field(f.Name).doc(f.Doc, f.Choices...), ""
	switch v.shape.defaultsTo(f.Default); {
	case !v.present():
	case f.Type == TLSField:
		s.TLS = o.p.tls(v)
	case f.Type == SecretField:
		text = v.secret()
	case f.Type == ListField:
		list, _ := json.Marshal(v.texts()) // strings cannot fail
		text = string(list)
	case f.Type == BooleanField:
		text = strconv.FormatBool(v.flag(false))
	case f.Type == IntegerField:
		text = strconv.Itoa(v.integer(0))
	default:
		text = v.text("")
	}
	if text != "" {
		s.Values[f.Name] = text
	}
}

// inspect adds what a value uses to d. If the value is invalid, it returns what the value must be
// instead. It never quotes the value, which may contain a password.
func (f *Field) inspect(text string, d *Dependencies) (want string) {
	var err error
	ok := true
	switch f.Type {
	case TextField:
		ok, want = len(f.Choices) == 0 || slices.Contains(f.Choices, text), "one of "+strings.Join(f.Choices, ", ")
	case IntegerField:
		_, err = strconv.Atoi(text)
		want = "a whole number"
	case BooleanField:
		_, ok = yamlfile.ParseBool(text)
		want = "true or false"
	case DurationField:
		_, err = parseDuration(text)
		want = "a duration, such as 10s"
	case ListField:
		var items []string
		err = json.Unmarshal([]byte(text), &items)
		ok, want = len(items) > 0 && !slices.Contains(items, ""), "a list of one or more names, such as [a, b]"
	case SecretField:
		ok, want = !literal(text), "a reference, because the job is stored and shown by the API; "+useReference
		d.Add(UsesSecret, text)
	case HostField:
		ok, want = hostAndPort.MatchString(text), "host:port"
		d.Add(UsesHost, text)
	case FileField:
		ok, want = filepath.IsAbs(text), "an absolute path"
		d.Add(UsesFile, text)
	case URLField:
		return f.inspectURL(text, d)
	default:
		return "a mapping"
	}
	if ok && err == nil {
		return ""
	}
	return want
}

var hostAndPort = regexp.MustCompile(`^([\w.-]+|\[[[:xdigit:]:.]+\]):\d{1,5}$`)

// urlHosts splits a URL before and after its hosts.
var urlHosts = regexp.MustCompile(`^([^/?#]*//(?:[^/?#]*@)?)([^/?#]*)(.*)$`)

// parseURL returns nil if text is not a URL.
func (f *Field) parseURL(text string) (u *url.URL, hosts []string) {
	parts := urlHosts.FindStringSubmatch(text)
	if parts == nil {
		return nil, nil
	}
	for host := range strings.SplitSeq(parts[2], ",") {
		var err error
		if u, err = url.Parse(parts[1] + host + parts[3]); err != nil {
			return nil, nil
		}
		hosts = append(hosts, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), f.Ports[u.Scheme])))
	}
	return u, hosts
}

func (f *Field) inspectURL(text string, d *Dependencies) (want string) {
	u, hosts := f.parseURL(text)
	if u == nil || f.Ports[u.Scheme] == "" || u.Fragment != "" {
		return "a URL that starts with " + strings.Join(slices.Sorted(maps.Keys(f.Ports)), ":// or ") + "://"
	}
	malformed := slices.ContainsFunc(hosts, func(host string) bool { return !hostAndPort.MatchString(host) })
	query, err := url.ParseQuery(u.RawQuery)
	for _, name := range f.Query {
		query.Del(name)
	}
	switch _, password := u.User.Password(); {
	case password:
		return "a URL without a password, because the job is stored and shown by the API"
	case malformed && f.MultiHost:
		return "a URL with one host, or several with commas between them"
	case malformed, len(hosts) > 1 && !f.MultiHost:
		return "a URL with one host"
	case err != nil || len(query) > 0:
		return "a URL without other query parameters than: " + cmp.Or(strings.Join(f.Query, ", "), "none")
	}
	for _, host := range hosts {
		d.Add(UsesHost, host)
	}
	return ""
}
