package functions

import (
	"net"
	"strconv"
	"strings"
)

// EmbeddedCluster is the address that stands for the server's own cluster.
const EmbeddedCluster = "embedded"

// Cluster is a Kafka cluster and how to connect to it. Clusters with equal fields share
// connections and lanes. Checkpoints identify a cluster by a hash of its JSON, so new fields of
// Cluster, TLS and SASL must be omitted when empty.
type Cluster struct {
	Address string `json:"address"` // comma-separated host:port, or EmbeddedCluster
	TLS     *TLS   `json:"tls,omitempty"`
	SASL    *SASL  `json:"sasl,omitempty"`
	// Settings makes this the destination of an egress of a registered kind instead. Address is then
	// the result of ConnectorKind.Destination.
	Settings *ConnectorSettings `json:"connector,omitempty"`
}

// Kafka reports whether c is a Kafka cluster.
func (c Cluster) Kafka() bool { return c.Settings == nil }

const notKafka = "only the cluster of an egress can have connector settings"

// TLS holds file names and references to passwords, never file contents.
type TLS struct {
	CA         string `json:"ca,omitempty"`   // PEM file, or a JKS or PKCS#12 truststore
	Cert       string `json:"cert,omitempty"` // PEM file, or a JKS or PKCS#12 keystore
	Key        string `json:"key,omitempty"`  // PEM file; equal to Cert for a keystore
	ServerName string `json:"serverName,omitempty"`

	TruststorePassword string `json:"truststorePassword,omitempty"`
	KeystorePassword   string `json:"keystorePassword,omitempty"`
	KeyPassword        string `json:"keyPassword,omitempty"` // for PKCS#8, and for JKS if it differs from KeystorePassword
}

// References returns the values that are resolved when connecting. t may be nil.
func (t *TLS) References() []string {
	if t == nil {
		return nil
	}
	return []string{t.TruststorePassword, t.KeystorePassword, t.KeyPassword}
}

const useReference = "use ${env:" + SecretPrefix + "NAME} or ${file:PATH}"

func checkCluster(f *findings, path string, c *Cluster) {
	if !c.Kafka() {
		f.add(path, "remove them", notKafka)
	}
	if len(c.Address) > maxAddress {
		f.add(path+".address", "", "address is %d bytes long; the limit is %d", len(c.Address), maxAddress)
		return
	}
	if c.Address != EmbeddedCluster {
		for seed := range strings.SplitSeq(c.Address, ",") {
			host, port, err := net.SplitHostPort(strings.TrimSpace(seed))
			n, portErr := strconv.ParseUint(port, 10, 16)
			if err != nil || portErr != nil || host == "" || n == 0 {
				f.add(path+".address", addressHint, "address %q is not host:port", seed)
			}
		}
	}
	// A SASL password may be a literal because existing jobs have one, and a truststore password
	// because it protects only public certificates.
	needReference := func(section, name, text string) {
		if literal(text) {
			f.add(path+section+name, useReference, "%s must be a reference, because the job is stored and shown by the API", name)
		}
	}
	if t := c.TLS; t != nil {
		if (t.Cert == "") != (t.Key == "") {
			f.add(path+".tls", "set both, or use keystore", "tls has only one of cert and key")
		}
		needReference(".tls.", "keystorePassword", t.KeystorePassword)
		needReference(".tls.", "keyPassword", t.KeyPassword)
	}
	if s := c.SASL; s != nil {
		if err := s.Check(fieldName); err != nil {
			f.add(path+".sasl", "see docs/reference/kafka.md#authentication", "sasl: %v", err)
		}
		for _, field := range s.fields() {
			if field.kind == secretField && field.value != &s.Password {
				needReference(".sasl.", field.name, *field.value)
			}
		}
	}
}
