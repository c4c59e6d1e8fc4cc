package config

import (
	"net"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/usererr"
)

// Etcd holds the etcd connection settings, with credentials unresolved.
type Etcd struct{ ca, cert, key, Username, Password string }

// The settings of Etcd.
const (
	keyEtcdCA       = "etcd-ca"
	keyEtcdCert     = "etcd-cert"
	keyEtcdKey      = "etcd-key"
	keyEtcdUsername = "etcd-username"
	keyEtcdPassword = "etcd-password"
)

// addEtcdFlags declares the flags of Etcd.
func addEtcdFlags(flags *pflag.FlagSet) {
	flags.String(keyEtcdCA, "", "PEM file of trusted CAs for etcd (default: the system's)")
	flags.String(keyEtcdCert, "", "PEM file of the client certificate for etcd")
	flags.String(keyEtcdKey, "", "PEM file of the certificate's unencrypted private key")
	flags.String(keyEtcdUsername, "", "etcd user name; enables TLS")
	flags.String(keyEtcdPassword, "", "password, as ${env:NAME} or ${file:PATH}")
}

func etcdAccessOf(value func(key string) string) Etcd {
	return Etcd{value(keyEtcdCA), value(keyEtcdCert), value(keyEtcdKey), value(keyEtcdUsername), value(keyEtcdPassword)}
}

// check finds what is wrong with settings; chosen says that etcd chooses the leader.
func (a *Etcd) check(chosen bool) error {
	switch {
	case *a != Etcd{} && !chosen:
		return usererr.New("configuration: etcd-* is set, but "+KeyHA+" does not use etcd", "set "+KeyHA+" to "+haEtcd+"host:port, or remove the etcd-* settings")
	case (a.cert == "") != (a.key == ""):
		return usererr.New("configuration: one of "+keyEtcdCert+" and "+keyEtcdKey+" is missing", "set both, or neither")
	case (a.Username == "") != (a.Password == ""):
		return usererr.New("configuration: one of "+keyEtcdUsername+" and "+keyEtcdPassword+" is missing", "set both, or neither")
	case a.Password != "" && !isReference(a.Password):
		return literalSecretError(keyEtcdPassword)
	}
	return nil
}

// TLS returns the TLS settings, or nil. Credentials always enable TLS.
func (a *Etcd) TLS() *functions.TLS {
	if a.ca+a.cert+a.Username == "" {
		return nil
	}
	return &functions.TLS{CA: a.ca, Cert: a.cert, Key: a.key}
}

// EtcdMembers returns the endpoints of an etcd election, or nil.
func (m *Membership) EtcdMembers() []string {
	list, ok := strings.CutPrefix(m.HA, haEtcd)
	if !ok {
		return nil
	}
	var members []string
	for address := range strings.SplitSeq(list, ",") {
		members = append(members, strings.TrimSpace(address))
	}
	return members
}

// isEtcdMember says whether an address can be one; what a reference stands for is not known yet.
func isEtcdMember(address string) bool {
	host, port, err := net.SplitHostPort(address)
	return err == nil && host != "" && port != "" || strings.Contains(address, "${")
}
