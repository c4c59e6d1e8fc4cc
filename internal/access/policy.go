package access

import (
	"fmt"
	"net"
	"path/filepath"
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
	// absolute path, and includes everything below it. The caller resolves symbolic links first.
	File Kind = "files"
	// ReadTopic is a topic that a job consumes. A pattern is a name, or a prefix followed by *.
	ReadTopic Kind = "readTopics"
	// WriteTopic is an egress or dead-letter topic. Its patterns are those of ReadTopic.
	WriteTopic Kind = "writeTopics"
	// Secret is a secret reference. Its patterns are those of ReadTopic.
	Secret Kind = "secrets"
	// Upstream is another namespace whose jobs `after` may name. Its patterns are those of ReadTopic.
	Upstream Kind = "upstreamNamespaces"
)

// Policy lists patterns for the resources that a namespace may use. It denies all others.
type Policy map[Kind][]string

// Check returns ErrForbidden unless a pattern matches the resource.
func (p Policy) Check(kind Kind, name string) error {
	if slices.ContainsFunc(p[kind], func(pattern string) bool { return kind.matches(pattern, name) }) {
		return nil
	}
	return fmt.Errorf("%w: the namespace policy does not allow %.256q; ask a cluster admin to add it to %s", ErrForbidden, name, kind)
}

func (k Kind) matches(pattern, name string) bool {
	switch k {
	case Broker, Host:
		return matchAddress(strings.ToLower(pattern), strings.ToLower(name))
	case File:
		relative, err := filepath.Rel(pattern, name)
		return err == nil && filepath.IsAbs(name) && filepath.IsLocal(relative)
	case ReadTopic, WriteTopic, Secret, Upstream:
		// A secret reference can contain a path, which must not leave the prefix.
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			return strings.HasPrefix(name, prefix) && !strings.Contains(filepath.ToSlash(name), "../")
		}
		return pattern == name
	}
	return false
}

func matchAddress(pattern, address string) bool {
	wantHost, wantPort, err := net.SplitHostPort(pattern)
	if err != nil {
		return false
	}
	host, port, err := net.SplitHostPort(address)
	// An IPv6 zone is free text, so it could imitate an allowed domain.
	if err != nil || strings.Contains(host, "%") || wantPort != "*" && wantPort != port {
		return false
	}
	if wantHost == "*" || strings.HasPrefix(wantHost, "*.") {
		return strings.HasSuffix(host, wantHost[1:])
	}
	return host == wantHost
}
