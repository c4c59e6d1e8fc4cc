package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"testing"
)

// These tests are internal, because the decoders are otherwise reachable only over a connection.

// FuzzHandshake decodes what an unauthenticated peer may send.
func FuzzHandshake(f *testing.F) {
	own := &hello{Cluster: "c", Peer: Peer{Role: "r", Name: "n", Incarnation: 1, Endpoints: []string{"n"}}, Nonce: make([]byte, nonceBytes)}
	f.Add(appendEnvelope(nil, &envelope{major: protocolMajor, minor: protocolMinor, step: stepHello, payload: own.encode()}))
	f.Add(appendEnvelope(nil, &envelope{major: 2, step: stepVerdict, payload: encodeVerdict(reasonVersion, []byte("upgrade"))}))
	f.Add(appendEnvelope(nil, &envelope{major: protocolMajor, step: stepVerdict, payload: encodeVerdict(welcome, make([]byte, 32))}))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n      "))
	f.Add(own.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		from := bytes.NewReader(b)
		e, err := readEnvelope(from)
		if err != nil { // most inputs have a wrong checksum
			e = &envelope{major: protocolMajor, step: stepHello, payload: b}
			b = appendEnvelope(nil, e)
			from = bytes.NewReader(b)
			if e, err = readEnvelope(from); err != nil {
				return
			}
		}
		if again := appendEnvelope(nil, e); len(again) != len(b)-from.Len() {
			t.Fatalf("%d bytes were read, %d written", len(b)-from.Len(), len(again))
		}
		if h, err := decodeHello(e.payload); err == nil {
			if again, err := decodeHello(h.encode()); err != nil || again.Name != h.Name || len(h.encode()) > maxEnvelopeBytes {
				t.Fatalf("hello %+v became %+v, error %v", h, again, err)
			}
		}
		if proof, err := decodeVerdict(e.payload); err == nil && len(proof) > maxByeBytes {
			t.Fatalf("proof of %d bytes", len(proof))
		}
	})
}

// FuzzPacket checks that accepted packets match the input, and hold no more bytes than arrived.
func FuzzPacket(f *testing.F) {
	one := appendPacket(nil, &packet{kind: packetPing, payload: make([]byte, pingBytes)}, 7)
	f.Add(one)
	f.Add(appendPacket(one, &packet{kind: packetData, channel: 3, payload: AppendCredit(nil, 1, 2, 3, 4)}, 8))
	f.Add(appendPacket(nil, &packet{kind: packetControl, payload: appendControl(nil, "a", "b", &Want{})}, 7))
	f.Add(appendPacket(nil, &packet{kind: packetControl, payload: make([]byte, 3*readBytes)}, 7)[:2*readBytes])
	f.Fuzz(func(t *testing.T, b []byte) {
		readPackets(t, b)
		if len(b) >= packetHeader { // fix the checksums to reach deeper code
			b = bytes.Clone(b)
			payload := b[packetHeader:]
			payload = payload[:min(len(payload), int(binary.LittleEndian.Uint32(b[16:])))]
			binary.LittleEndian.PutUint64(b[8:], 7)
			binary.LittleEndian.PutUint32(b[20:], crc32.Checksum(payload, castagnoli))
			binary.LittleEndian.PutUint32(b[24:], crc32.Checksum(b[:24], castagnoli))
			readPackets(t, b)
		}
	})
}

func readPackets(t *testing.T, b []byte) {
	r := newPacketReader(bytes.NewReader(b), 7)
	at := 0
	for {
		p, err := r.next()
		if err == io.EOF && at == len(b) {
			return
		}
		if err != nil {
			if !errors.Is(err, errPacket) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("%v", err)
			}
			if cap(p.payload) > 2*len(b)+readBytes {
				t.Fatalf("room for %d bytes, %d came", cap(p.payload), len(b))
			}
			return
		}
		again := appendPacket(nil, &p, r.sequence-1)
		if !bytes.Equal(again, b[at:at+len(again)]) {
			t.Fatalf("packet %+v was not sent", p)
		}
		at += len(again)
	}
}

// FuzzPayload decodes packet payloads.
func FuzzPayload(f *testing.F) {
	f.Add(appendControl(nil, "a", "b", &Want{Urgent: true}))
	x := &Exchange{attempt: Attempt{Job: "ab", Attempt: 3}}
	f.Add((&outlet{exchange: x, from: 1, to: 2}).appendOpen(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if from, to, m, err := parseControl(b); err == nil {
			again := appendControl(nil, from, to, m)
			if f2, t2, _, err := parseControl(again); err != nil || f2 != from || t2 != to {
				t.Fatalf("%s to %s became %s to %s, error %v", from, to, f2, t2, err)
			}
		}
		if attempt, from, to, err := parseOpen(b); err == nil {
			o := &outlet{exchange: &Exchange{attempt: attempt}, from: from, to: to}
			if !bytes.Equal(o.appendOpen(nil), b) {
				t.Fatalf("channel of %+v from %d to %d", attempt, from, to)
			}
		}
	})
}
