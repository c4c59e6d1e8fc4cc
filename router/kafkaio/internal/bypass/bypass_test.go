package bypass

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// recordedConn replays a broker's responses.
type recordedConn struct {
	net.Conn
	said io.Reader
}

func (c recordedConn) Read(p []byte) (int, error) { return c.said.Read(p) }
func (recordedConn) Write(p []byte) (int, error)  { return len(p), nil }
func (recordedConn) Close() error                 { return nil }

// bypassed is a connection on which fetches with these correlation ids were sent.
func bypassed(t *testing.T, said io.Reader, fetches ...int32) (*Pool, net.Conn) {
	t.Helper()
	b := &Pool{kept: map[uint64]*[]byte{}}
	conn, err := b.Wrap(func(context.Context, string, string) (net.Conn, error) { return recordedConn{said: said}, nil })(t.Context(), "tcp", "broker")
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range fetches {
		if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, kmsg.NewPtrFetchRequest(), id)); err != nil {
			t.Fatal(err)
		}
	}
	return b, conn
}

func answerOf(id uint32, body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), id), body...)
}

// bodyOf reads a response as franz-go does.
func bodyOf(t *testing.T, conn net.Conn) []byte {
	t.Helper()
	var head [8]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		t.Fatal(err)
	}
	return body
}

func TestAnswersToFetchesPassTheLibraryByAndOthersDoNot(t *testing.T) {
	other := bytes.Repeat([]byte("other"), 100)
	for _, size := range []int{0, 1, shownBytes, 100_000} {
		want := kmsg.NewPtrFetchResponse()
		want.Topics = []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: bytes.Repeat([]byte("r"), size)}}}}
		fetched := want.AppendTo(nil)
		b, conn := bypassed(t, iotest.OneByteReader(bytes.NewReader(slices.Concat(answerOf(1, other), answerOf(2, fetched), answerOf(2, other), answerOf(3, fetched)))), 2, 3)
		decode := func(shown []byte) (kmsg.Response, error) {
			got := Request{kmsg.NewPtrFetchRequest(), b}.ResponseKind()
			return got, got.ReadFrom(shown)
		}
		if !bytes.Equal(bodyOf(t, conn), other) {
			t.Errorf("%d bytes: the answer ahead of them has changed", size)
		}
		shown := bodyOf(t, conn)
		if got, err := decode(shown); err != nil || !bytes.Equal(got.AppendTo(nil), fetched) || len(shown) > shownBytes+ticketBytes {
			t.Errorf("%d bytes: the library sees %d, and the fetch reads as another: %v", size, len(shown), err)
		}
		if !bytes.Equal(bodyOf(t, conn), other) {
			t.Errorf("%d bytes: the answer behind them has changed", size)
		}
		shown = bodyOf(t, conn)
		if _, err := decode(shown); conn.Close() != nil || err != nil {
			t.Errorf("%d bytes, again: %v", size, err)
		}
	}
}

func TestAnAnswerGoesWithItsConnectionAndIsAskedForAgain(t *testing.T) {
	b, conn := bypassed(t, bytes.NewReader(answerOf(1, kmsg.NewPtrFetchResponse().AppendTo(nil))), 1)
	shown := bodyOf(t, conn)
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	if err := (Request{kmsg.NewPtrFetchRequest(), b}).ResponseKind().ReadFrom(shown); !errors.Is(err, errTicket) || !kconn.Retriable(err) {
		t.Errorf("decoding it: %v, want %v, which heals", err, errTicket)
	}
}

// Without this, franz-go would time a fetch out 5 s sooner.
var _ kmsg.TimeoutRequest = Request{}

// FuzzBypassedAnswers checks that other responses pass unchanged, except for a truncated header.
func FuzzBypassedAnswers(f *testing.F) {
	f.Add(slices.Concat(answerOf(1, []byte("one")), answerOf(7, []byte("a fetch")), []byte{0, 0, 0, 0, 0, 0, 0, 1, 9}))
	f.Add([]byte("HTTP/1.1 400 Bad Request"))
	f.Fuzz(func(t *testing.T, said []byte) {
		_, conn := bypassed(t, bytes.NewReader(said))
		if got, _ := io.ReadAll(conn); !bytes.HasPrefix(said, got) || len(said)-len(got) >= 8 {
			t.Errorf("%x comes as %x", said, got)
		}
		_, conn = bypassed(t, bytes.NewReader(said), 7)
		_, _ = io.ReadAll(conn) // it only has to terminate
	})
}
