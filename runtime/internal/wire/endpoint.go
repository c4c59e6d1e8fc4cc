package wire

import (
	"fmt"
	"sync/atomic"
)

// transport carries what an endpoint sends: Network within a process, Host between processes.
type transport interface {
	// send never blocks and preserves order, but may lose the message. It returns false if there is
	// no route, or if needNot is set and the send queue is too full.
	send(from, to string, message Message, needNot bool) bool
	// reaches reports whether there is a route to an endpoint now.
	reaches(to string) bool
	supports(to, feature string) bool
	allSupport(feature string) bool
	// introduce sends Here to a new watcher for the endpoints that it can already reach.
	introduce(*Endpoint)
}

// Endpoint is a role's named mailbox. Any goroutine may call Send; only one may receive.
type Endpoint struct {
	name     string
	net      transport
	inbox    *Inbox[Delivery]
	watching atomic.Bool
}

// Delivery is a control message and its sender.
type Delivery struct {
	From    string
	Body    []byte  // encoded form, if Message is nil
	Message Message // set if the transport has already decoded it for validation
}

// Received is one decoded control message.
type Received struct {
	From    string
	Message Message
}

// Gone notifies a watcher that the endpoint in From is lost. The local transport generates it.
// Messages in flight between the two may be lost. Messages before Gone belong to the old
// connection, and those after it to a new connection or process.
type Gone struct{ Cause string }

// Here notifies a watcher that the endpoint in From is reachable. It is generated locally.
type Here struct{}

func newEndpoint(name string, net transport) *Endpoint {
	return &Endpoint{name: name, net: net, inbox: NewInbox[Delivery](nil)}
}

// Name returns the endpoint's name.
func (e *Endpoint) Name() string { return e.name }

// Watch subscribes to Here and Gone for endpoints that connect or disconnect from now on. Between
// processes, it also delivers Here for those that are already connected.
func (e *Endpoint) Watch() {
	e.watching.Store(true)
	e.net.introduce(e)
}

// Send encodes and sends a control message. It is lost if the receiver is gone, so a caller that
// awaits a response needs a deadline, or must learn of the loss from Gone or the ResourceManager.
func (e *Endpoint) Send(to string, message Message) { e.net.send(e.name, to, message, false) }

// TrySend is Send for high-volume messages such as Call. It sends nothing and returns false if
// there is no route or the send queue is too full. A message that was sent can still be lost.
func (e *Endpoint) TrySend(to string, message Message) bool {
	return e.net.send(e.name, to, message, true)
}

// Reaches reports whether there is a route to an endpoint now.
func (e *Endpoint) Reaches(to string) bool { return e.net.reaches(to) }

// Ready is signaled when Receive may have messages.
func (e *Endpoint) Ready() <-chan struct{} { return e.inbox.Ready() }

// Receive returns all queued messages, decoded, in order of arrival.
func (e *Endpoint) Receive() ([]Received, error) {
	deliveries := e.inbox.Take(nil)
	received := make([]Received, 0, len(deliveries))
	for _, d := range deliveries {
		if d.Message == nil {
			var err error
			if d.Message, err = Decode(d.Body); err != nil {
				return nil, fmt.Errorf("message from %s: %w", d.From, err)
			}
		}
		received = append(received, Received{From: d.From, Message: d.Message})
	}
	return received, nil
}

// tell delivers Here or Gone, if the endpoint is watching.
func (e *Endpoint) tell(of string, event Message) {
	if e.watching.Load() && e.name != of {
		e.inbox.Put(Delivery{From: of, Message: event})
	}
}
