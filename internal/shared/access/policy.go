package access

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Kind is a class of resources outside a job. It determines the syntax of a policy's patterns.
type Kind string

const (
	// Broker is a Kafka broker. Its patterns are those of Host.
	Broker Kind = "brokers"
	// Host is the HOST:PORT of a service, remote function, schema registry, Redis server or OAuth
	// endpoint. In a pattern, the host may be * or *.DOMAIN, and the port may be *.
	Host Kind = "hosts"
	// File is an input file, certificate, keystore or Unix socket on the server. A pattern is an
	// absolute path, and includes everything below it.
	File Kind = "files"
	// ReadTopic is a topic that a job consumes. A pattern is a name, or a prefix followed by *.
	ReadTopic Kind = "readTopics"
	// WriteTopic is an egress or dead-letter topic. Its patterns are those of ReadTopic.
	WriteTopic Kind = "writeTopics"
	// Secret is env:NAME, or file:PATH relative to the secrets directory.
	// Its patterns are those of ReadTopic.
	Secret Kind = "secrets"
	// Group is a Kafka consumer group. Its patterns are those of ReadTopic.
	Group Kind = "groups"
)

// Policy lists patterns for the resources that a namespace may use. It denies all others.
type Policy map[Kind][]string

// Check returns ErrForbidden unless a pattern matches the resource.
func (p Policy) Check(kind Kind, name string) error {
	if slices.ContainsFunc(p[kind], func(pattern string) bool { return kind.matches(pattern, name) }) {
		return nil
	}
	return fmt.Errorf("%w: the namespace policy does not allow %.256q; ask a cluster admin to add it to %s with weir policy set", ErrForbidden, name, kind)
}

// Validate returns ErrInvalid for an unknown kind or a malformed pattern.
func (p Policy) Validate() error {
	for kind, patterns := range p {
		syntax, want := `^[^*\s]*\*?$`, "a name, or a prefix followed by *"
		switch kind {
		case Broker, Host:
			syntax, want = `^(\*|(\*\.)?[\w.-]+|\[[[:xdigit:]:.]+\]):(\*|\d{1,5})$`, "HOST:PORT, where HOST may be * or *.DOMAIN, and PORT may be *"
		case File:
			syntax, want = `^/[^*]*$`, "the absolute path of a file or directory"
		case Secret:
			syntax, want = `^(\*|(env|file):(\*|[^*/][^*]*\*?))$`, "env:NAME, or file:PATH relative to --secrets-dir; either may end with *"
		case ReadTopic, WriteTopic, Group:
		default:
			return fmt.Errorf("%w: unknown resource kind %.64q; use brokers, readTopics, writeTopics, groups, hosts, secrets or files", ErrInvalid, kind)
		}
		valid := regexp.MustCompile(syntax)
		for _, pattern := range patterns {
			if pattern == "" || !valid.MatchString(pattern) {
				return fmt.Errorf("%w: %s contains %.256q; want %s", ErrInvalid, kind, pattern, want)
			}
		}
	}
	return nil
}

func (k Kind) matches(pattern, name string) bool {
	switch k {
	case Broker, Host:
		return matchAddress(strings.ToLower(pattern), strings.ToLower(name))
	case File:
		// After a symbolic link, ".." leads elsewhere than filepath.Rel assumes.
		relative, err := filepath.Rel(pattern, name)
		return err == nil && filepath.IsAbs(name) && filepath.IsLocal(relative) && !strings.Contains(name+"/", "/../")
	case ReadTopic, WriteTopic, Secret, Group:
		// A secret reference can contain a path, which must not leave the prefix.
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			return strings.HasPrefix(name, prefix) && !strings.Contains(filepath.ToSlash(name), "../")
		}
		return pattern == name
	}
	return false
}

func matchAddress(pattern, address string) bool {
	if pattern == "*:*" { // includes addresses without a port, but not Unix sockets
		return !strings.HasPrefix(address, "/")
	}
	wantHost, wantPort, err := net.SplitHostPort(pattern)
	if err != nil {
		return false
	}
	host, port, err := net.SplitHostPort(address)
	// An IPv6 zone, a path or a list could end with an allowed domain.
	if err != nil || strings.ContainsAny(host, "%/,@ ") || wantPort != "*" && wantPort != port {
		return false
	}
	if wantHost == "*" || strings.HasPrefix(wantHost, "*.") {
		return strings.HasSuffix(host, wantHost[1:])
	}
	return host == wantHost
}
