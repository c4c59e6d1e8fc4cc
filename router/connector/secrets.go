package connector

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// maxRemembered limits the values that a vault keeps while secrets are rotated.
const maxRemembered = 64

// vault resolves the secrets of one connector, and removes their values from its errors. Client
// libraries often quote a connection string, and errors are shown to every viewer of the job.
type vault struct {
	lookup   func(reference string) (string, error)
	declared functions.Dependencies

	mu     sync.Mutex
	values []string
}

func (v *vault) resolve(reference string) (string, error) {
	if reference != "" && !slices.Contains(v.declared, functions.Dependency{Type: functions.UsesSecret, Name: reference}) {
		return "", errors.New("the connector has not declared this secret")
	}
	value, err := v.lookup(reference)
	v.mu.Lock()
	defer v.mu.Unlock()
	if value != "" && !slices.Contains(v.values, value) {
		v.values = append(v.values[max(0, len(v.values)+1-maxRemembered):], value)
	}
	return value, err
}

// mask replaces the secrets in text, also in their quoted and URL-encoded forms. v may be nil.
func (v *vault) mask(text string) string {
	if v == nil || text == "" {
		return text
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	var pairs []string
	for _, value := range slices.SortedFunc(slices.Values(v.values), func(a, b string) int { return len(b) - len(a) }) {
		quoted := strconv.Quote(value)
		pairs = append(pairs, value, "***", quoted[1:len(quoted)-1], "***", url.QueryEscape(value), "***", url.User(value).String(), "***")
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func (v *vault) maskCauses(refusals []router.Refusal) []router.Refusal {
	for i := range refusals {
		refusals[i].Cause = v.mask(refusals[i].Cause)
	}
	return refusals
}

func (v *vault) redact(err error) error {
	if err == nil || v == nil {
		return err
	}
	if refused, ok := errors.AsType[*router.Refused](err); ok { // its cause is stored separately
		masked := *refused
		masked.Err = v.redact(refused.Err)
		return &masked
	}
	return &redactedError{v.mask(err.Error()), err}
}

func (v *vault) delayOf(connector any) string {
	if d, ok := connector.(router.Delayer); ok {
		return v.mask(d.Delay())
	}
	return ""
}

type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string        { return e.text }
func (e *redactedError) Is(target error) bool { return errors.Is(e.cause, target) }

type redactedIngress struct {
	router.Ingress
	*vault
}

func (r redactedIngress) Run(ctx context.Context) error { return r.redact(r.Ingress.Run(ctx)) }
func (r redactedIngress) Delay() string                 { return r.delayOf(r.Ingress) }
func (r redactedIngress) Unwrap() router.Ingress        { return r.Ingress }

type redactedEgress struct {
	router.Egress
	*vault
}

func (r redactedEgress) Run(ctx context.Context) error      { return r.redact(r.Egress.Run(ctx)) }
func (r redactedEgress) Check(e *router.EgressRecord) error { return r.redact(r.Egress.Check(e)) }
func (r redactedEgress) Close() error                       { return r.redact(r.Egress.Close()) }
func (r redactedEgress) Delay() string                      { return r.delayOf(r.Egress) }

func (r redactedEgress) Send(batch []byte, done func(error)) {
	r.Egress.Send(batch, func(err error) { done(r.redact(err)) })
}

func (r redactedEgress) Lane(id string) (router.Lane, error) {
	lane, err := r.Egress.Lane(id)
	return redactedLane{lane, r.vault}, r.redact(err)
}

func (r redactedEgress) Refusals(ctx context.Context) ([]router.Refusal, error) {
	store, ok := r.Egress.(router.RefusalStore)
	if !ok {
		return nil, nil
	}
	refusals, err := store.Refusals(ctx)
	return r.maskCauses(refusals), r.redact(err)
}

// Adopt declines, because a lane keeps its ID when its settings or credentials change.
func (r redactedEgress) Adopt(router.Lane) bool { return false }

type redactedLane struct {
	router.Lane
	*vault
}

func (r redactedLane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	return r.redact(r.Lane.Recover(ctx, known, last, cookie, pending))
}

func (r redactedLane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	return r.redact(r.Lane.Publish(ctx, number, outbox))
}

func (r redactedLane) Close() error { return r.redact(r.Lane.Close()) }

func (r redactedLane) CookieWith(unpublished []uint64) []byte {
	if d, ok := r.Lane.(router.LossDetector); ok {
		return d.CookieWith(unpublished)
	}
	return r.Cookie()
}
