// Package ledger is a transactional egress for tests, and an example of one. It appends JSON values
// to a database that is simulated in memory, and that has a constraint against negative numbers.
package ledger

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

// Connector is all that a program needs to register.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{{
		Name: "weir.test/ledger", Role: functions.EgressRole, Doc: "Appends rows to a ledger.",
		Fields: []functions.Field{
			{Name: "url", Type: functions.URLField, Ports: map[string]string{"ledger": "7000"}, Required: true, Doc: "The database."},
			{Name: "password", Type: functions.SecretField, Doc: "A secret reference."},
			{Name: "refused", Default: "dead-letter", Choices: []string{"dead-letter", "suspend"}, Doc: "The policy for refused rows."},
		},
		Destination: func(s *functions.ConnectorSettings) string { return s.Text("url") },
	}},
	OpenEgress: func(env connector.Env, r *router.EgressRequest) (router.Egress, error) {
		db, err := login(env, r.Cluster.Settings)
		return &egress{db, r}, err
	},
	Check: func(_ context.Context, env connector.Env, c functions.Connector) (string, error) {
		_, err := login(env, c.Settings)
		return "the ledger is writable", err
	},
	Probe: func(_ context.Context, _ connector.Env, c functions.Cluster) error {
		if db, ok := databases.Load(c.Address); !ok || db.(*Database).Down.Load() {
			return errors.New("connection refused")
		}
		return nil
	},
}

// login quotes a wrong password, as a careless client library would.
func login(env connector.Env, s *functions.ConnectorSettings) (*Database, error) {
	password, err := env.Secret(s.Text("password"))
	switch db, ok := databases.Load(s.Text("url")); {
	case err != nil:
		return nil, err
	case !ok:
		return nil, errors.New("the ledger does not exist")
	case db.(*Database).password != password:
		return nil, fmt.Errorf("%w: password %q", router.ErrAuth, password)
	default:
		return db.(*Database), nil
	}
}

type egress struct {
	db      *Database
	request *router.EgressRequest
}

func (e *egress) Run(ctx context.Context) error       { <-ctx.Done(); return nil }
func (e *egress) Lane(id string) (router.Lane, error) { return &lane{egress: e, id: id}, nil }
func (e *egress) Adopt(router.Lane) bool              { return false }
func (e *egress) Close() error                        { return nil }

func (e *egress) Check(r *router.EgressRecord) error {
	if !json.Valid(r.Value) {
		return errors.New("the row is not JSON")
	}
	return nil
}

func (e *egress) Send(batch []byte, done func(error)) {
	e.db.mu.Lock()
	refused, err := e.insert(e.request.Restored+1, batch)
	e.db.mu.Unlock()
	if len(refused) > 0 {
		e.request.Refuse(refused)
	}
	done(err)
}

func (e *egress) Refusals(ctx context.Context) (refused []router.Refusal, _ error) {
	err := e.db.transact(ctx, func() error {
		for _, r := range e.db.refusals {
			if r.owner == e.request.Owner && r.number <= e.request.Restored {
				refused = append(refused, r.Refusal)
			}
		}
		return nil
	})
	return refused, err
}

// insert writes all records or none.
func (e *egress) insert(number uint64, records []byte) (refused []router.Refusal, _ error) {
	rows, stored, index := e.db.rows, slices.Clone(e.db.refusals), 0
	negative := errors.New("column amount must not be negative")
	for r, err := range router.EgressRecords(records) {
		switch {
		case err != nil:
			return nil, err
		case string(r.Topic) == router.ReceiptTopic:
			stored = slices.DeleteFunc(stored, func(s refusal) bool { return s.ID == string(r.Key) })
		case r.Value[0] != '-' || e.db.AllowNegative.Load():
			rows = router.AppendEgress(rows, r)
		case e.request.Cluster.Settings.Text("refused") == "suspend" && string(r.Topic) != e.request.DeadLetterTopic:
			return nil, &router.Refused{Number: number, Record: index, Topic: string(r.Topic), Err: negative}
		default:
			next := router.Refusal{ID: rand.Text(), Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Cause: negative.Error()}
			refused, stored = append(refused, next), append(stored, refusal{next, e.request.Owner, number})
		}
		index++
	}
	e.db.rows, e.db.refusals = rows, stored
	return refused, nil
}

type lane struct {
	*egress
	id    string
	fence uint64
}

func (l *lane) Cookie() []byte                            { return nil }
func (l *lane) Prepare(context.Context, uint64, [][]byte) {}
func (l *lane) Discard(context.Context)                   {}

func (l *lane) Recover(ctx context.Context, known bool, last uint64, _ []byte, pending []router.Pending) error {
	err := l.db.transact(ctx, func() error {
		m, exists := l.db.markers[l.id]
		if known && !exists || m.number > last {
			return router.ErrMarker
		}
		l.fence = m.fence + 1
		l.db.markers[l.id] = marker{l.fence, m.number}
		return nil
	})
	for i := 0; i < len(pending) && err == nil; i++ {
		err = l.Publish(ctx, pending[i].Number, pending[i].Outbox)
	}
	return err
}

func (l *lane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	return l.db.transact(ctx, func() error {
		switch m := l.db.markers[l.id]; {
		case m.fence != l.fence:
			return errors.New("the lane is fenced")
		case m.number >= number:
			return nil
		}
		refused, err := l.insert(number, bytes.Join(outbox, nil))
		if err != nil {
			return err
		}
		if l.db.markers[l.id] = (marker{l.fence, number}); l.db.LoseAcks.Add(-1) >= 0 {
			return fmt.Errorf("connection with password %s was reset", l.db.password)
		}
		if len(refused) > 0 && number > l.request.Restored {
			l.request.Refuse(refused)
		}
		return nil
	})
}
