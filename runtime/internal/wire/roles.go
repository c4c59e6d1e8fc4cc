package wire

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// mayManage reports whether the peer's credentials let it act as a JobManager or ResourceManager.
// The name must match exactly, so a wildcard certificate does not qualify.
func (s *session) mayManage() bool {
	name := s.host.config.ManagerCertName
	conn, secure := s.conn.(*tls.Conn)
	return name == "" || secure && slices.Contains(conn.ConnectionState().PeerCertificates[0].DNSNames, name)
}

// checkRole refuses a peer that claims a manager's name without a manager's credentials. That is
// sufficient for TaskManagers, which take orders only from a JobManager's endpoint.
func (s *session) checkRole() error {
	if s.mayManage() {
		return nil
	}
	for _, name := range append([]string{s.hello.Role, s.hello.Name}, s.hello.Endpoints...) {
		if strings.HasPrefix(name, "jobmanager") || strings.HasPrefix(name, "resourcemanager") {
			return &refusal{reason: reasonName, text: fmt.Sprintf(
				"process %s may not act as %s: its certificate lacks the DNS name %s; check --cluster-cert and --jobmanager-cert-name",
				s.hello.Name, name, s.host.config.ManagerCertName)}
		}
	}
	return nil
}

// betweenManagers reports whether a message belongs to the slot protocol of the JobManager and the
// ResourceManager, which do not check its sender.
func betweenManagers(message Message) bool {
	switch message.(type) {
	case *Request, *Reserve, *Hold, *Survey, *Release, *Grant, *Lost, *Rebalance, *Refuse, *Reserved, *Surveyed, *Spares, *Unfit, *Yieldable, *Yield, *Evicted:
		return true
	}
	return false
}
