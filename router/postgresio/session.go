package postgresio

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// SQLSTATE codes.
const (
	restrictViolation     = "23001"
	notNullViolation      = "23502"
	foreignKeyViolation   = "23503"
	uniqueViolation       = "23505"
	checkViolation        = "23514"
	idleTimeout           = "25P03"
	deadlockDetected      = "40P01"
	insufficientPrivilege = "42501"
	limitExceeded         = "53400"
	undefinedTable        = "42P01"
	lockNotAvailable      = "55P03"
)

func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// hasState reports whether err has one of the SQLSTATE codes or classes.
func hasState(err error, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(sqlState(err), p) })
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// statement is SQL with its parameters.
type statement struct {
	text    string
	params  [][]byte
	formats []int16
}

// sql returns a statement. Arrays are sent in binary, and other parameters as text.
func sql(text string, params ...any) statement {
	s := statement{text: text}
	for _, p := range params {
		if a, ok := p.(array); ok {
			s.params, s.formats = append(s.params, a), append(s.formats, 1)
		} else {
			s.params, s.formats = append(s.params, fmt.Append([]byte{}, p)), append(s.formats, 0)
		}
	}
	return s
}

// array is a one-dimensional array in PostgreSQL's binary format.
type array []byte

// The types of array elements.
const (
	byteaOID = 17
	textOID  = 25
)

// arrayOf returns an array with a value for each item. nil is NULL.
func arrayOf[T any](oid uint32, items []T, value func(T) []byte) array {
	a := newArray(oid, len(items), 16)
	for _, item := range items {
		a = a.add(value(item))
	}
	return a
}

// newArray returns the header for n values of about the given size.
func newArray(oid uint32, n, size int) array {
	a := make(array, 0, 20+(4+size)*n)
	for _, word := range []uint32{1, 1, oid, uint32(n), 1} { // dimensions, has nulls, type, length, first index
		a = binary.BigEndian.AppendUint32(a, word)
	}
	return a
}

func (a array) add(value []byte) array {
	if value == nil {
		return binary.BigEndian.AppendUint32(a, 1<<32-1)
	}
	return append(binary.BigEndian.AppendUint32(a, uint32(len(value))), value...)
}

func textArray(items []string) array {
	return arrayOf(textOID, items, func(s string) []byte { return []byte(s) })
}

// session is a connection that uses only unnamed statements. Each method takes one round trip.
type session struct {
	conn    *pgconn.PgConn
	timeout time.Duration // for a round trip
}

func connect(ctx context.Context, env connector.Env, s *functions.ConnectorSettings) (session, error) {
	config, err := pgconnect.Config(env, s)
	if err != nil {
		return session{}, err
	}
	config.MaxProtocolMessageBodyLen = 3 * maxRecordBytes // a stored refusal is read in hexadecimal
	conn, err := pgconnect.Dial(ctx, config)
	return session{conn, s.Duration("timeout")}, err
}

// run runs statements up to the first error, and returns the result of each.
func (s session) run(ctx context.Context, statements []statement) ([]*pgconn.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var batch pgconn.Batch
	for _, st := range statements {
		batch.ExecParams(st.text, st.params, nil, st.formats, nil)
	}
	results, err := s.conn.ExecBatch(ctx, &batch).ReadAll()
	if err == nil && len(results) != len(statements) {
		return nil, errResponse
	}
	for _, result := range results {
		err = cmp.Or(err, result.Err)
		if slices.ContainsFunc(result.Rows, func(row [][]byte) bool { return len(row) == 0 }) {
			return nil, errResponse
		}
	}
	return results, s.late(ctx, err)
}

// query returns the rows of the last statement.
func (s session) query(ctx context.Context, statements ...statement) ([][][]byte, error) {
	if len(statements) == 0 {
		return nil, nil
	}
	results, err := s.run(ctx, statements)
	if err != nil {
		return nil, err
	}
	return results[len(results)-1].Rows, nil
}

var errSilent = errors.New("no response from the database")

// late replaces the error of a round trip that has timed out.
func (s session) late(ctx context.Context, err error) error {
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w at %s: %w", errSilent, s.conn.Conn().RemoteAddr(), ctx.Err())
	}
	return err
}

var errResponse = errors.New("unexpected response from the database")

func (s session) exec(ctx context.Context, statements ...statement) error {
	_, err := s.query(ctx, statements...)
	return err
}

// value returns the first value of the last statement, or "" if it has no rows.
func (s session) value(ctx context.Context, statements ...statement) (string, error) {
	rows, err := s.query(ctx, statements...)
	if len(rows) == 0 {
		return "", err
	}
	return string(rows[0][0]), err
}

// each runs every script, even after one has failed, and returns their errors.
func (s session) each(ctx context.Context, scripts [][]statement) ([]error, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	p := s.conn.StartPipeline(ctx)
	for _, script := range scripts {
		for _, st := range script {
			p.SendQueryParams(st.text, st.params, nil, st.formats, nil)
		}
		p.SendPipelineSync()
	}
	failures, err := make([]error, len(scripts)), p.Flush()
	for i := 0; i < len(scripts) && err == nil; {
		var result any
		switch result, err = p.GetResults(); result := result.(type) {
		case *pgconn.PipelineSync:
			i++
		case *pgconn.ResultReader:
			if err == nil {
				_, err = result.Close()
			}
		default:
			err = cmp.Or(err, errResponse)
		}
		if rowError(err) && failures[i] == nil {
			failures[i], err = err, nil
		}
	}
	if err != nil {
		_ = s.conn.Conn().Close() // or each remaining script might wait for the same lock
	}
	return failures, s.late(ctx, cmp.Or(err, p.Close()))
}

func (s session) copy(ctx context.Context, text string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	_, err := s.conn.CopyFrom(ctx, bytes.NewReader(data), text)
	return s.late(ctx, err)
}

// close also aborts an open transaction.
func (s session) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.conn.Close(ctx) // the socket is closed in any case
}
