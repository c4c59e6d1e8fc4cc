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

// handshakeTimeout bounds a whole handshake: a round trip or two, and the time in which a process of the same name may show
// that it is alive.
const handshakeTimeout = 10 * time.Second

// Token is the secret that processes of a cluster share where they have no certificates. It is never sent and never
// printed.
type Token string

// minTokenBytes keeps a token from being guessed by who has heard a handshake: 16 random bytes cannot be tried out.
const minTokenBytes = 16

const hidden = "(hidden)"

// String hides the token from fmt, GoString from %#v, and MarshalText from JSON and logs.
func (Token) String() string { return hidden }

// GoString is as String.
func (Token) GoString() string { return hidden }

// MarshalText is as String.
func (Token) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// session is one side of a handshake.
type session struct {
	host   *Host
	conn   net.Conn
	dialed bool
	sent   []byte // the whole hello
	got    []byte
	hello  *hello // of the other side
}

// greet shakes hands. The one who dialed proves first, so that a stranger gets no proof to try tokens against. admit is asked
// before the side that was dialed says welcome. The session says whom it met also when that ends in an error.
//
//	dialed -> hello             accepted -> hello
//	dialed -> proof or verdict  accepted -> verdict: welcome and its own proof, or why not
func (h *Host) greet(ctx context.Context, conn net.Conn, dialed bool, admit func(*session) error) (*session, error) {
	s := &session{host: h, conn: conn, dialed: dialed}
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return s, err
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		_ = conn.SetDeadline(time.Unix(1, 0)) // ends what waits for the other side
	})
	defer stop()
	admitted := func(s *session) error {
		if err := admit(s); err != nil {
			return err
		}
		// The link has what is sent from here on, and must live to send it, also when ctx is done.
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

// refuse tells the other side why, unless it was the one who refused, or is gone.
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
		_ = s.send(stepVerdict, encodeVerdict(refused.reason, []byte(refused.text))) // the refusal is what counts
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

// read reads the wanted part. A verdict may come in the place of any.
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

// otherVersion words the refusal for both logs: neither says "this process".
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

// transcript is what both sides have said, the one who dialed first.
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

// proof shows that a side has the token, for this connection only and not for the other side.
func (s *session) proof(side string, token Token) []byte {
	mac := hmac.New(sha256.New, []byte(token))
	mac.Write([]byte("weir " + side + "\x00"))
	mac.Write(s.transcript())
	return mac.Sum(nil)
}

// sequences are where the numbers of packets begin, so that a packet of another connection is never the next of this one.
func (s *session) sequences() (out, in uint64) {
	sum := sha256.Sum256(append([]byte("weir sequences\x00"), s.transcript()...))
	dialed, accepted := binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:])
	if s.dialed {
		return dialed, accepted
	}
	return accepted, dialed
}
