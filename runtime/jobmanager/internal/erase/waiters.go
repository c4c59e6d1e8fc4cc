package erase

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stepresult"
)

// markerTTL is the lifetime of a marker that inherits none. It is that of an Idempotency-Key.
const markerTTL = 24 * time.Hour

// erasedResponse is a marker. Only Erased distinguishes that of a webhook from a real response.
type erasedResponse struct {
	held.Response
	Erased bool `json:"erased"`
}

// responseMarker returns the stored response that replaces old, which may be nil.
func (p *pass) responseMarker(name, old []byte, expires int64) (marker []byte, _ int64, err error) {
	var response held.Response
	if old != nil {
		if err := json.Unmarshal(old, &response); err != nil {
			return nil, 0, err
		}
	}
	response.Answer = held.Erased(name)
	marker, err = json.Marshal(erasedResponse{response, true})
	return marker, cmp.Or(expires, p.now+markerTTL.Milliseconds()), err
}

// abandon notifies those who wait for a message that is removed.
func (p *pass) abandon(m *functions.Message) {
	p.failCaller(held.Caller(m))
	p.failRequest(m.Ext)
}

// failCaller fails the workflow step with a return address, which may be nil.
func (p *pass) failCaller(caller []byte) {
	if m, ok := stepresult.Message(&functions.Message{Time: p.now}, caller, new(stepresult.FromAnswer(p.gone)), nil); ok {
		p.notify(&m)
	}
}

// failRequest reports a failed step to the held request that the extensions link to, if it awaits it.
func (p *pass) failRequest(ext []byte) {
	if link, ok := held.LinkOf(ext); ok && link.Credit > 0 {
		failure, _ := json.Marshal(p.gone.Problem) // only strings and a number
		p.notify(&functions.Message{
			Target: link.Function, Key: link.Key, Sender: functions.NoSender, Kind: functions.KindRead, Time: p.now, Value: failure, Ext: link.Append(nil),
		})
	}
}

func (p *pass) notify(m *functions.Message) {
	if !p.matchID(m.Target, m.Key) {
		p.notices = functions.AppendMessage(p.notices, m)
	}
}
