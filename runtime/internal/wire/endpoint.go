package wire

import (
	"fmt"
	"sync/atomic"
)

// transport carries what an endpoint sends: Network within a process, Host between processes.
type transport interface {
	// send delivers a message or loses it; it never blocks, and keeps the order of calls.
	// One that need not is not sent behind others that fill the way: then the result is false, as it is without any way.
	send(from, to string, message Message, needNot bool) bool
	// reaches says whether there is a way to an endpoint right now.
	reaches(to string) bool
	supports(to, feature string) bool
	allSupport(feature string) bool
	// introduce tells an endpoint that has begun to watch of those that it can reach already.
	introduce(*Endpoint)
}

// Endpoint is one role's place among the others. Send may be called from any goroutine; one goroutine receives.
type Endpoint struct {
	name     string
	net      transport
	inbox    *Inbox[Delivery]
	watching atomic.Bool
}

// Delivery is one control message and who sent it.
type Delivery struct {
	From    string
	Body    []byte  // encoded, when Message is nil
	Message Message // decoded already, by a transport that had to know whether it is sound
}

// Received is one decoded control message.
type Received struct {
	From    string
	Message Message
}

// Gone tells an endpoint that watches that the endpoint which the message is "from" is lost. It never travels: the transport
// of who receives it makes it. What was on its way between the two may be lost; what came before Gone has arrived, and
// what comes after it is of a new connection, or of a new process.
type Gone struct{ Cause string }

// Here tells an endpoint that watches that the endpoint which the message is "from" can be reached from now on. It never travels.
type Here struct{}

func newEndpoint(name string, net transport) *Endpoint {
	return &Endpoint{name: name, net: net, inbox: NewInbox[Delivery](nil)}
}

// Name is the endpoint's own.
func (e *Endpoint) Name() string { return e.name }

// Watch asks for Here and Gone among the messages received: of whoever comes and goes from then on, and between processes Here
// also of who is there.
func (e *Endpoint) Watch() {
	e.watching.Store(true)
	e.net.introduce(e)
}

// Send encodes a control message and delivers it. A receiver that is gone loses it, as a network would: whoever waits for
// an answer has a deadline, or learns of the loss from Gone or from the ResourceManager.
func (e *Endpoint) Send(to string, message Message) { e.net.send(e.name, to, message, false) }

// TrySend sends a message of which there may be very many, such as a Call: it says false, and has sent nothing, when there is
// no way to the receiver, or too much waits on it. What does not arrive is lost as with Send.
func (e *Endpoint) TrySend(to string, message Message) bool {
	return e.net.send(e.name, to, message, true)
}

// Reaches says whether there is a way to a receiver right now.
func (e *Endpoint) Reaches(to string) bool { return e.net.reaches(to) }

// Ready has a token when Receive may return something.
func (e *Endpoint) Ready() <-chan struct{} { return e.inbox.Ready() }

// Receive returns all deliveries that wait, decoded, in order of arrival.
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

// tell puts Here or Gone among what arrives, when the endpoint's role wants to know.
func (e *Endpoint) tell(of string, event Message) {
	if e.watching.Load() && e.name != of {
		e.inbox.Put(Delivery{From: of, Message: event})
	}
}
