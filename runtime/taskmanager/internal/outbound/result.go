package outbound

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/sdk/abi"
)

// result is what one message reports to the caller.
type result struct {
	router.ServiceResponse
	failure  string // abi.HeaderError
	complete bool   // abi.HeaderComplete
	unknown  bool   // abi.HeaderUnknown
	more     bool   // abi.HeaderMore

	cancelled bool // by the caller
}

func failure(status int, text string) result {
	return result{ServiceResponse: router.ServiceResponse{Status: status}, failure: text}
}

// resultOf returns the result of a call whose last attempt has been recorded.
func (c *call) resultOf(last *attempt) result {
	r := result{ServiceResponse: last.response}
	if c.LastError == "" {
		return r
	}
	r.failure = fmt.Sprintf("service %s failed after %d attempt(s): %s", c.Service, c.Attempts, c.LastError)
	r.complete = c.Fetch && last.err == nil
	if last.err != nil && c.Earlier != nil { // the status stays, because the outcome is unknown
		r.failure += fmt.Sprintf("; an earlier attempt got status %d", c.Earlier.Status)
		r.Body = c.Earlier.Body
	}
	if c.inDoubt() {
		r.failure += "; its outcome is unknown"
		if r.Status == http.StatusConflict { // it reports only that an earlier attempt is in progress
			return failure(0, r.failure)
		}
	}
	return r
}

// message returns the message that brings a result to the call's handler or step.
func (c *call) message(r result) *functions.Message {
	m := c.timer.Message
	m.Value, m.Ext = r.Body, c.traceExt(time.Now().UnixMicro())
	add := func(wanted bool, name, value string) {
		if wanted {
			m.Ext = abi.AppendHeader(m.Ext, name, value)
		}
	}
	tag := abi.PseudoHeader(c.headers, abi.HeaderTag)
	add(c.Handler != "", abi.HeaderHandler, c.Handler)
	add(true, abi.HeaderStatus, strconv.Itoa(r.Status))
	add(tag != nil, abi.HeaderTag, string(tag))
	add(r.failure != "", abi.HeaderError, r.failure)
	add(r.complete, abi.HeaderComplete, "1")
	add(r.unknown, abi.HeaderUnknown, "1")
	add(c.URL != "" && c.Parts == 0, abi.HeaderURL, c.URL)
	add(r.more || c.Parts > 0, abi.HeaderPart, strconv.Itoa(c.Parts))
	add(r.more, abi.HeaderMore, "1")
	for _, h := range r.Header {
		add(true, h[0], h[1])
	}
	m.Ext = c.user.Append(appendLink(m.Ext, c.link, !r.more))
	if r.more && functions.Ext(m.Ext, tags.Origin) != nil {
		m.Ext = identity.Of(&m).With("part").At(int64(c.Parts)).Replace(m.Ext)
	}
	return &m
}

// appendLink appends those of a call's extensions that its results inherit. Only the last result has
// the credit of a held request.
func appendLink(to, ext []byte, credit bool) []byte {
	if link, ok := held.LinkOf(ext); ok {
		if !credit {
			link.Credit = 0
		}
		to = link.Append(to)
	} else if step := functions.Ext(ext, tags.Step); step != nil {
		to = functions.AppendExt(to, tags.Step, step)
	}
	for tag, value := range functions.Exts(ext) {
		if tag == tags.Firing || tag == tags.Origin || tag == tags.Quiet || tag == tags.Era || tag == tags.Trail || tag == tags.Cause {
			to = functions.AppendExt(to, tag, value)
		}
	}
	return to
}
