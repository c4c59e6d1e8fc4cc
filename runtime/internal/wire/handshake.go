package wire

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"
)

// handshakeTimeout bounds a whole handshake: one or two round trips, plus probeTimeout.
const handshakeTimeout = 10 * time.Second

// Token is the shared secret of a cluster without certificates. It is never sent or printed.
type Token string

// minTokenBytes prevents a brute-force attack on the token from a recorded handshake.
const minTokenBytes = 16

const hidden = "(hidden)"

// String hides the token from fmt, GoString from %#v, and MarshalText from JSON and logs.
func (Token) String() string { return hidden }

// GoString is like String.
func (Token) GoString() string { return hidden }

// MarshalText is like String.
func (Token) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// session is one side of a handshake.
type session struct {
	host   *Host
	conn   net.Conn
	dialed bool
	sent   []byte // the whole hello
	got    []byte
	hello  *hello // the peer's
}

// greet performs the handshake. The dialer sends its proof first, so that an unauthenticated peer
// gets no proof to test tokens against. The acceptor calls admit before it sends welcome. The
// session identifies the peer even after an error, if its hello was read.
//
//	dialed -> hello             accepted -> hello
//	dialed -> proof or verdict  accepted -> verdict: welcome and its own proof, or a refusal
func (h *Host) greet(ctx context.Context, conn net.Conn, dialed bool, admit func(*session) error) (*session, error) {
	s := &session{host: h, conn: conn, dialed: dialed}
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return s, err
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		_ = conn.SetDeadline(time.Unix(1, 0)) // unblocks reads and writes
	})
	defer stop()
	admitted := func(s *session) error {
		if err := admit(s); err != nil {
			return err
		}
		// The link now queues messages, and must survive to send them even if ctx is done.
		if !stop() {
			<-stopped
		}
		return conn.SetDeadline(time.Now().Add(handshakeTimeout))
	}
	var err error
	if dialed {
		err = s.dial(ctx, admitted)
	} else {
		err = s.accept(admitted)
	}
	if err != nil {
		return s, err
	}
	return s, conn.SetDeadline(time.Time{})
}

func (s *session) dial(ctx context.Context, admit func(*session) error) error {
	if err := s.sendHello(); err != nil {
		return err
	}
	err := s.readHello()
	if err == nil {
		err = s.host.acquainted(s)
	}
	if err != nil {
		return s.refuse(err)
	}
	defer s.host.greeted(s)
	if err := s.verify(ctx); err != nil {
		return err
	}
	if err := s.send(stepProof, s.proof("dialed", s.host.config.Token)); err != nil {
		return err
	}
	verdict, err := s.read(stepVerdict)
	if err != nil {
		return err
	}
	proof, err := decodeVerdict(verdict)
	if err != nil {
		return err
	}
	if !hmac.Equal(proof, s.proof("accepted", s.host.config.Token)) {
		return wrongToken()
	}
	return admit(s)
}

func (s *session) accept(admit func(*session) error) error {
	if err := s.readHello(); err != nil {
		return s.refuse(err)
	}
	if err := s.sendHello(); err != nil {
		return err
	}
	proof, err := s.read(stepProof)
	if err != nil {
		s.readObjection(err)
		return s.refuse(err)
	}
	if !hmac.Equal(proof, s.proof("dialed", s.host.config.Token)) {
		return s.refuse(wrongToken())
	}
	if err := admit(s); err != nil {
		return s.refuse(err)
	}
	return s.send(stepVerdict, encodeVerdict(welcome, s.proof("accepted", s.host.config.Token)))
}

func wrongToken() error {
	return &refusal{reason: reasonToken, text: "wrong join token: give every process of the cluster the same one"}
}

// refuse sends the reason to the peer, unless the peer refused first or is gone.
func (s *session) refuse(err error) error {
	var refused *refusal
	switch {
	case errors.As(err, &refused):
	case errors.Is(err, errHandshake):
		refused = &refusal{reason: reasonDamaged, text: err.Error()}
	default:
		return err
	}
	if !refused.byPeer {
		_ = s.send(stepVerdict, encodeVerdict(refused.reason, []byte(refused.text))) // best effort
	}
	return err
}

func (s *session) send(step step, payload []byte) error {
	_, err := s.conn.Write(appendEnvelope(nil, &envelope{major: protocolMajor, minor: protocolMinor, step: step, payload: payload}))
	return err
}

func (s *session) sendHello() error {
	c := &s.host.config
	own := hello{Cluster: c.Cluster, Peer: s.host.self(), Nonce: make([]byte, nonceBytes)}
	_, _ = rand.Read(own.Nonce) // it never fails
	s.sent = own.encode()
	return s.send(stepHello, s.sent)
}

// read reads the expected step. The peer may send a refusal instead of any step.
func (s *session) read(want step) ([]byte, error) {
	e, err := readEnvelope(s.conn)
	if err != nil {
		return nil, err
	}
	if e.major != protocolMajor {
		return nil, s.otherVersion(e)
	}
	if e.step == stepVerdict && want != stepVerdict {
		if _, err := decodeVerdict(e.payload); err != nil {
			return nil, err
		}
	}
	if e.step != want {
		return nil, fmt.Errorf("%w: part %d instead of %d", errHandshake, e.step, want)
	}
	return e.payload, nil
}

// otherVersion returns a refusal that avoids "this process", because both sides log it.
func (s *session) otherVersion(e *envelope) error {
	which := "the accepting process"
	if !s.dialed {
		which = "the connecting process"
	}
	return &refusal{reason: reasonVersion, byPeer: e.step == stepVerdict, text: fmt.Sprintf(
		"%s speaks protocol %d.%d, the other %d.%d: run one release of Weir in the whole cluster", which, e.major, e.minor, protocolMajor, protocolMinor)}
}

func (s *session) readHello() error {
	var err error
	if s.got, err = s.read(stepHello); err != nil {
		return err
	}
	if s.hello, err = decodeHello(s.got); err != nil {
		return err
	}
	if own := s.host.config.Cluster; s.hello.Cluster != own {
		return &refusal{reason: reasonCluster, text: fmt.Sprintf("process %s belongs to cluster %s, and %s to cluster %s: check addresses and cluster ids",
			s.hello.Name, s.hello.Cluster, s.host.config.Name, own)}
	}
	return s.checkRole()
}

// transcript returns a hash of both hellos, the dialer's first.
func (s *session) transcript() []byte {
	first, second := s.sent, s.got
	if !s.dialed {
		first, second = second, first
	}
	sum := sha256.New()
	for _, b := range [][]byte{first, second} {
		sum.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(b))))
		sum.Write(b)
	}
	return sum.Sum(nil)
}

// proof proves knowledge of the token. It is valid only for this connection and side.
func (s *session) proof(side string, token Token) []byte {
	mac := hmac.New(sha256.New, []byte(token))
	mac.Write([]byte("weir " + side + "\x00"))
	mac.Write(s.transcript())
	return mac.Sum(nil)
}

// sequences derives the initial sequence numbers, so that packets of other connections are invalid.
func (s *session) sequences() (out, in uint64) {
	sum := sha256.Sum256(append([]byte("weir sequences\x00"), s.transcript()...))
	dialed, accepted := binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:])
	if s.dialed {
		return dialed, accepted
	}
	return accepted, dialed
}
