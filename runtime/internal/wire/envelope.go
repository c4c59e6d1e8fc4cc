package wire

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"unicode"
)

// Version of the protocol. Releases of one major version work together: a minor one may add fields, which the others do not read, but
// no messages and frames, since an unknown one ends the connection. The envelope and the verdict never change, so that every version can
// tell every other one that they do not fit.
const (
	protocolMajor = 1
	protocolMinor = 0
)

const (
	magic = "weirwire"
	// envelopeHeader is magic, u16 major, u16 minor, u8 step, 3 zero bytes and u32 length; a CRC32C of all follows the payload.
	envelopeHeader = len(magic) + 12
	// maxEnvelopeBytes bounds what a stranger can make this process hold: a hello with its longest names has 3 KiB.
	maxEnvelopeBytes = 4 << 10
	// maxNameBytes bounds names of clusters, processes and endpoints, and addresses: a DNS name has up to 253.
	maxNameBytes = 255
	// maxEndpoints is how many endpoints a process may have: one per role, and room for as many again.
	maxEndpoints = 8
	nonceBytes   = 32
)

// step says which part of the handshake an envelope is.
type step uint8

const (
	stepHello   step = 1
	stepProof   step = 2
	stepVerdict step = 3
)

// errHandshake reports bytes that are not a part of the handshake.
var errHandshake = errors.New("invalid handshake")

// envelope is one part of the handshake.
type envelope struct {
	major, minor uint16
	step         step
	payload      []byte
}

func appendEnvelope(b []byte, e *envelope) []byte {
	le, start := binary.LittleEndian, len(b)
	b = append(b, magic...)
	b = le.AppendUint16(b, e.major)
	b = le.AppendUint16(b, e.minor)
	b = append(b, byte(e.step), 0, 0, 0)
	b = le.AppendUint32(b, uint32(len(e.payload)))
	b = append(b, e.payload...)
	return le.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// readEnvelope reads one, and no byte more.
func readEnvelope(from io.Reader) (*envelope, error) {
	le := binary.LittleEndian
	b := make([]byte, envelopeHeader, envelopeHeader+256)
	n, err := io.ReadFull(from, b)
	if n > 0 && (b[0] == 0x15 || b[0] == 0x16) { // an alert or a handshake of TLS
		return nil, fmt.Errorf("%w: the peer uses TLS and this process does not: configure certificates on both or neither", errHandshake)
	}
	if err != nil {
		return nil, fmt.Errorf("connection closed during the handshake; check whether the peer requires TLS: %w", err)
	}
	if string(b[:len(magic)]) != magic {
		return nil, fmt.Errorf("%w: the peer is not a Weir process", errHandshake)
	}
	h := b[len(magic):]
	e := &envelope{major: le.Uint16(h), minor: le.Uint16(h[2:]), step: step(h[4])}
	length := int(le.Uint32(h[8:]))
	if length > maxEnvelopeBytes {
		return nil, fmt.Errorf("%w: %d bytes, up to %d are allowed", errHandshake, length, maxEnvelopeBytes)
	}
	b = append(b, make([]byte, length+4)...)
	if _, err := io.ReadFull(from, b[envelopeHeader:]); err != nil {
		return nil, fmt.Errorf("connection closed during the handshake: %w", err)
	}
	if end := len(b) - 4; le.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return nil, fmt.Errorf("%w: checksum", errHandshake)
	}
	e.payload = b[envelopeHeader : envelopeHeader+length]
	return e, nil
}

// Peer is what a process says of itself when it connects.
type Peer struct {
	Role        string   `json:"role"`              // such as taskmanager; for logs
	Name        string   `json:"name"`              // of the process, unique in its cluster
	Incarnation uint64   `json:"incarnation"`       // differs in every life of the process
	Endpoints   []string `json:"endpoints"`         // that it has
	Address     string   `json:"address,omitempty"` // where other processes can reach it

	Level    int      `json:"features,omitempty"` // 1 stands for the features in levelOne
	Features []string `json:"supports,omitempty"` // all later ones, by name
}

// hello begins the handshake of either side. Fields that a later minor version adds are not read here.
type hello struct {
	Cluster string `json:"cluster"`
	Peer
	Nonce []byte `json:"nonce"` // makes the proofs and sequence numbers of this connection its own
}

func (h *hello) encode() []byte {
	b, err := json.Marshal(h)
	if err != nil {
		panic(fmt.Sprintf("wire: encode hello: %v", err))
	}
	return b
}

func decodeHello(b []byte) (*hello, error) {
	h := &hello{}
	if err := json.Unmarshal(b, h); err != nil {
		return nil, fmt.Errorf("%w: hello: %w", errHandshake, err)
	}
	return h, h.check()
}

func (h *hello) check() error {
	switch {
	case len(h.Nonce) != nonceBytes:
		return fmt.Errorf("%w: nonce of %d bytes", errHandshake, len(h.Nonce))
	case len(h.Endpoints) > maxEndpoints:
		return fmt.Errorf("%w: %d endpoints; the limit is %d", errHandshake, len(h.Endpoints), maxEndpoints)
	case h.Address != "" && !plain(h.Address):
		return fmt.Errorf("%w: address %q", errHandshake, h.Address)
	}
	for _, name := range slices.Concat([]string{h.Cluster, h.Role, h.Name}, h.Endpoints, h.Features) {
		if !plain(name) {
			return fmt.Errorf("%w: name %q: 1 to %d printable ASCII characters are allowed, without spaces, quotes, <, > and &", errHandshake, name, maxNameBytes)
		}
	}
	return nil
}

// plain names can be logged as they are, and take no more room in JSON than they have bytes.
func plain(name string) bool {
	for i := range len(name) {
		if c := name[i]; c <= ' ' || c > '~' || strings.IndexByte(`"\<>&`, c) >= 0 {
			return false
		}
	}
	return name != "" && len(name) <= maxNameBytes
}

// reason is why a connection is refused.
type reason uint8

// The reasons; a later version may have more.
const (
	welcome         reason = iota
	reasonVersion          // of the protocol
	reasonCluster          // the processes are of two clusters
	reasonToken            // they do not have the same join token
	reasonDuplicate        // a process of that name is alive, or has taken the place of this one
	reasonName             // an endpoint of that name is elsewhere
	reasonTooMany          // there is no room for another process
	reasonConnected        // the two are connected already
	reasonDamaged          // the greeting was not understood
	reasonObjection        // see Objection; a proof follows
)

// refusal says that one of the two sides does not want the connection. Both log it.
type refusal struct {
	reason reason
	byPeer bool   // it was the other side
	text   string // what does not fit, and what to do
}

func (r *refusal) Error() string {
	if r.byPeer {
		return "refused by the peer: " + r.text
	}
	return "refused: " + r.text
}

func encodeVerdict(why reason, text []byte) []byte {
	return append([]byte{byte(why)}, text[:min(len(text), maxByeBytes)]...)
}

// decodeVerdict gives the proof of a side that says welcome, or its refusal.
func decodeVerdict(b []byte) ([]byte, error) {
	switch {
	case len(b) == 0 || len(b) > 1+maxByeBytes:
		return nil, fmt.Errorf("%w: verdict of %d bytes", errHandshake, len(b))
	case reason(b[0]) == welcome:
		return b[1:], nil
	}
	return nil, &refusal{reason: reason(b[0]), byPeer: true, text: printable(b[1:])}
}

// printable makes one line of what the other side says.
func printable(b []byte) string {
	text := []rune(string(b))
	for i, r := range text {
		if !unicode.IsPrint(r) {
			text[i] = '?'
		}
	}
	return string(text)
}
