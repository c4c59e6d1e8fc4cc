package main

import (
	"net"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/election/etcd"
)

// etcdAccess is how the members of etcd are reached that choose the leader, as it was written: credentials stay references.
type etcdAccess struct{ ca, cert, key, username, password string }

// The settings of etcdAccess.
const (
	keyEtcdCA       = "etcd-ca"
	keyEtcdCert     = "etcd-cert"
	keyEtcdKey      = "etcd-key"
	keyEtcdUsername = "etcd-username"
	keyEtcdPassword = "etcd-password"
)

// addEtcdFlags declares the flags of etcdAccess.
func addEtcdFlags(flags *pflag.FlagSet) {
	flags.String(keyEtcdCA, "", "PEM file of trusted CAs for etcd (default: the system's)")
	flags.String(keyEtcdCert, "", "PEM file of the client certificate for etcd")
	flags.String(keyEtcdKey, "", "PEM file of the certificate's unencrypted private key")
	flags.String(keyEtcdUsername, "", "etcd user name; enables TLS")
	flags.String(keyEtcdPassword, "", "password, as ${env:NAME} or ${file:PATH}")
}

func etcdAccessOf(value func(key string) string) etcdAccess {
	return etcdAccess{value(keyEtcdCA), value(keyEtcdCert), value(keyEtcdKey), value(keyEtcdUsername), value(keyEtcdPassword)}
}

// check finds what is wrong with settings; chosen says that etcd chooses the leader.
func (a *etcdAccess) check(chosen bool) error {
	switch {
	case *a != etcdAccess{} && !chosen:
		return usererr.New("configuration: etcd-* is set, but "+keyHA+" does not use etcd", "set "+keyHA+" to "+haEtcd+"host:port, or remove the etcd-* settings")
	case (a.cert == "") != (a.key == ""):
		return usererr.New("configuration: one of "+keyEtcdCert+" and "+keyEtcdKey+" is missing", "set both, or neither")
	case (a.username == "") != (a.password == ""):
		return usererr.New("configuration: one of "+keyEtcdUsername+" and "+keyEtcdPassword+" is missing", "set both, or neither")
	case a.password != "" && !refers(a.password):
		return inClear(keyEtcdPassword)
	}
	return nil
}

// tls are the certificates; nil without. Credentials go over TLS, also where nothing is said of it.
func (a *etcdAccess) tls() *functions.TLS {
	if a.ca+a.cert+a.username == "" {
		return nil
	}
	return &functions.TLS{CA: a.ca, Cert: a.cert, Key: a.key}
}

// etcdMembers are the members of etcd that choose the leader; nil when something else does.
func (m *membership) etcdMembers() []string {
	list, ok := strings.CutPrefix(m.ha, haEtcd)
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

// openEtcdElector makes the elector of a cluster whose leader etcd chooses; process is how others see this one.
func openEtcdElector(w *wiring, process string) (election.Elector, error) {
	c := &w.Config.member
	if err := lookUp(w.Secrets, c.etcd.username, c.etcd.password); err != nil {
		return nil, err
	}
	return etcd.NewElector(etcd.Config{
		Endpoints: c.etcdMembers(), Name: c.electionKey(), Process: process, TLS: c.etcd.tls(), Username: c.etcd.username, Password: c.etcd.password,
		Secrets: w.Secrets, Log: w.Log,
	})
}
