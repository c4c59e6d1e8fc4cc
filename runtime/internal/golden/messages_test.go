package golden

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/shadow"
)

func TestMessage(t *testing.T) {
	var got functions.Message
	must(functions.ParseMessage(read(first+"message"), &got))
	same(t, got, functions.Message{
		Target: 1, Sender: 2, Kind: functions.KindRequest, Attempts: 3, Time: 4, Key: []byte("to"), SenderKey: []byte("from"), Value: []byte("value"),
		Ext: functions.AppendExt(functions.AppendHeader(nil, []byte("h"), []byte("v")), functions.TagIdempotency, []byte("once")),
	})
}

func TestLinkAndRedriveExtensions(t *testing.T) {
	ext := read(third + "extensions")
	link, _ := held.LinkOf(ext)
	same(t, link, held.Link{Request: 7, Credit: held.FullCredit, Function: 2, Token: []byte("pay"), Key: []byte("ann")})
	m := &functions.Message{Kind: functions.KindRequest, Ext: ext}
	same(t, deadletter.RedriveOf(m), &deadletter.Redrive{
		UID: "ab12", Ref: deadletter.Ref{Place: deadletter.Topic, Group: 3, Number: 4},
		Origin: deadletter.OriginName(functions.KindSend), Caller: "t/f", CallerKey: []byte("bob"),
	})
}

func TestOutputRecords(t *testing.T) {
	var record, null router.EgressRecord
	b := read(first + "output-records")
	must(router.ParseEgress(b[must(router.ParseEgress(b, &record)):], &null))
	same(t, record, router.EgressRecord{
		Topic: []byte("out"), Key: []byte("k"), Value: []byte("value"), Time: 5, Ext: functions.AppendHeader(nil, []byte("h"), []byte("v")),
	})
	same(t, [][]byte{null.Topic, null.Key, null.Value}, [][]byte{[]byte("out"), nil, nil})
}

// Each file is the output record that a job published after an input record had failed twice.
func TestDeadLetterInKafka(t *testing.T) {
	for _, release := range []string{first, second} {
		l := must(deadletter.Decode(read(release + "dead-letter")))
		same(t, l.Record.Headers, []router.Header{{Key: "own", Value: []byte("header")}})
		same(t, string(l.Record.Value), "bad")
		same(t, strings.Contains(l.Fields[deadletter.HeaderCause], "out of order"), true)
		for header, want := range map[string]string{
			deadletter.HeaderFunction: "t/f", deadletter.HeaderKey: "ann", deadletter.HeaderWhere: "in[0]@0", deadletter.HeaderAttempts: "2", deadletter.HeaderJob: "job",
		} {
			same(t, l.Fields[header], want)
		}
	}
}

func TestShadowDigest(t *testing.T) {
	same(t, shadow.DecodeDigest(read(second+"shadow-digest")), shadow.Digest{Count: 2, Sum: 1<<63 + 5, Last: "out k=v"})
}
