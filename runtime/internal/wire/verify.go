package wire

import (
	"context"
	"crypto/hmac"
	"errors"
)

// Objection is an error of HostConfig.Verify that blames the other process. It is sent with a proof
// of the join token, so that the other process can act on it.
type Objection struct{ Cause error }

func (o Objection) Error() string { return o.Cause.Error() }

// verify applies HostConfig.Verify to the process that was dialed, and sends any refusal.
func (s *session) verify(ctx context.Context) error {
	c := &s.host.config
	if c.Verify == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	err := c.Verify(ctx, s.hello.Peer)
	if err == nil {
		return nil
	}
	if !errors.As(err, &Objection{}) {
		return s.refuse(&refusal{reason: reasonCluster, text: err.Error()})
	}
	err = s.refuse(&refusal{reason: reasonObjection, text: err.Error()})
	_ = s.send(stepProof, s.proof("objected", c.Token)) // older releases have closed the connection
	return err
}

// readObjection calls HostConfig.Objected if err is an objection with a valid proof.
func (s *session) readObjection(err error) {
	c := &s.host.config
	var refused *refusal
	if !errors.As(err, &refused) || refused.reason != reasonObjection {
		return
	}
	proof, err := s.read(stepProof)
	if err == nil && c.Objected != nil && hmac.Equal(proof, s.proof("objected", c.Token)) {
		c.Objected(refused.text)
	}
}

// Met reports whether a process with the role has been connected.
func (h *Host) Met(role string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, lives := range h.lives {
		if lives[0].Role == role {
			return true
		}
	}
	return false
}
