package elector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// lookTimeout bounds one check of the other candidates, which takes milliseconds.
	lookTimeout = time.Second
	// knockTimeout bounds one probe, so that an unresponsive host leaves time for the others.
	knockTimeout = lookTimeout / 4
)

// witness removes dead members from the group before their sessions time out. Every candidate runs
// one while it waits. It recognizes two cases, and leaves the rest to the coordinator:
//
//   - A leader whose address accepted connections and now refuses them. An address that was never
//     reached may be firewalled, and a timeout may be a network fault, so neither counts.
//   - This process's own member from before a restart.
//
// A member removed by mistake finds out at its next heartbeat, which costs one change of leader.
type witness struct {
	group  string
	self   standing
	client *kgo.Client
	log    *slog.Logger

	looked bool   // it has completed a check as a member of the group
	leader string // the last member whose address accepted a connection
}

// look checks the other candidates. One goroutine calls it once a second.
func (w *witness) look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	others, joined, err := w.others(ctx)
	if err != nil || !joined { // an emptied group would delay its next rebalance
		return err
	}
	for member, s := range others {
		// First check only: two live processes with one ID would evict each other forever.
		before := !w.looked && s.process == w.self.process && s.id == w.self.id
		if !before && !w.gone(ctx, member, s) {
			continue
		}
		if err := w.remove(ctx, member); err != nil {
			return fmt.Errorf("remove %s from the election: %w", s.process, err)
		}
		w.log.Info("removed a dead process from the election group", "process", s.process)
	}
	w.looked = true
	return nil
}

// others returns the other candidates by member ID, and whether this one has joined the group.
func (w *witness) others(ctx context.Context) (others map[string]standing, joined bool, err error) {
	groups, err := kadm.NewClient(w.client).DescribeGroups(ctx, w.group)
	if err == nil {
		err = groups.Error()
	}
	if err != nil {
		return nil, false, fmt.Errorf("describe the election group: %w", err)
	}
	others = map[string]standing{}
	for _, member := range groups[w.group].Members {
		s, ok := parseStanding(member.ClientID)
		switch {
		case !ok:
		case s.life == w.self.life:
			joined = true
		default:
			others[member.MemberID] = s
		}
	}
	return others, joined, nil
}

// gone probes a candidate's address, and reports whether it is a dead leader.
func (w *witness) gone(ctx context.Context, member string, s standing) bool {
	dialer := net.Dialer{Timeout: knockTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", s.process)
	if err == nil {
		_ = conn.Close() // only a probe
		w.leader = member
		return false
	}
	return member == w.leader && errors.Is(err, syscall.ECONNREFUSED)
}

// remove evicts a member from the group. It succeeds if the member has already left.
func (w *witness) remove(ctx context.Context, member string) error {
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group = w.group
	leaves := kmsg.NewLeaveGroupRequestMember()
	leaves.MemberID, leaves.Reason = member, kmsg.StringPtr("the process has exited")
	request.Members = append(request.Members, leaves)
	answer, err := request.RequestWith(ctx, w.client)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(answer.ErrorCode)
	for _, m := range answer.Members {
		err = errors.Join(err, kerr.ErrorForCode(m.ErrorCode))
	}
	if errors.Is(err, kerr.UnknownMemberID) {
		return nil
	}
	return err
}

// standing is the identity that a candidate advertises.
type standing struct {
	process string // host:port at which it listens only while it leads
	id      string // the same after a restart
	life    string // unique to one campaign
}

const standingPrefix = "weir-election"

// clientID encodes a standing. During a rebalance, Kafka shows no other metadata of members.
func (s standing) clientID() string {
	return strings.Join([]string{standingPrefix, s.process, s.id, s.life}, "/")
}

// parseStanding is the inverse of clientID. ok is false for any other client.
func parseStanding(clientID string) (s standing, ok bool) {
	parts := strings.Split(clientID, "/")
	if len(parts) != 4 || parts[0] != standingPrefix {
		return standing{}, false
	}
	return standing{parts[1], parts[2], parts[3]}, true
}
