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
	// lookTimeout bounds one look at the other candidates, which takes milliseconds.
	lookTimeout = time.Second
	// knockTimeout bounds one connection of it, so that a host that is silent does not hide the next.
	knockTimeout = lookTimeout / 4
)

// witness removes members from the group whose processes are gone, because the coordinator would wait until their sessions end. Each process
// is one while it waits to be chosen. It knows two kinds of the dead, and leaves all others to the coordinator:
//
//   - Who led. Somebody listened at its address, and now its host refuses connections. An address that was never reached does not
//     count, since a firewall may refuse as well; nor does silence, which may be the network's.
//   - What this process was before it was started again.
//
// Who is removed by mistake is told so by its next heartbeat. It costs a change of leaders.
type witness struct {
	group  string
	self   standing
	client *kgo.Client
	log    *slog.Logger

	looked bool   // at the group, as a member of it
	leader string // the member at whose address somebody listened last
}

// look is taken once a second, by one goroutine.
func (w *witness) look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	others, joined, err := w.others(ctx)
	if err != nil || !joined { // a group that is left empty would wait for more members before it chose anybody
		return err
	}
	for member, s := range others {
		// Only at first: two that live with one id, by mistake, would remove each other for ever.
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

// others are the candidates of other processes, by member. joined says that this one is a member.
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

// gone knocks at the address of a candidate.
func (w *witness) gone(ctx context.Context, member string, s standing) bool {
	dialer := net.Dialer{Timeout: knockTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", s.process)
	if err == nil {
		_ = conn.Close() // nothing was said on it
		w.leader = member
		return false
	}
	return member == w.leader && errors.Is(err, syscall.ECONNREFUSED)
}

// remove has a member leave the group. That it is in there no more is no error.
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

// standing is what a candidate tells the others of itself.
type standing struct {
	process string // host:port, at which it listens while it leads, and only then
	id      string // the same after a restart
	life    string // unique to one campaign
}

const standingPrefix = "weir-election"

// clientID is where a standing is written: of a group that is choosing, Kafka shows no more of its members.
func (s standing) clientID() string {
	return strings.Join([]string{standingPrefix, s.process, s.id, s.life}, "/")
}

// parseStanding reads a client id. That of a stranger is none.
func parseStanding(clientID string) (s standing, ok bool) {
	parts := strings.Split(clientID, "/")
	if len(parts) != 4 || parts[0] != standingPrefix {
		return standing{}, false
	}
	return standing{parts[1], parts[2], parts[3]}, true
}
