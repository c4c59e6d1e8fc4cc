// Package engine is the child process of package sqlquery. It runs one query on SQLite and exits.
//
// Tables start as virtual tables that stream rows from the parent. That suits one scan, or some
// lookups by key. If the plan does anything else, such as a scan per row of a join, the engine abandons
// the run, copies the table's used columns to a temporary file, and starts again with indexes on the
// columns that it joins by. If SQLite still repeats scans, the engine tries a hashed table.
//
// The package uses SQLite's C API, because the database/sql driver's virtual tables do not report a
// constraint's collation.
package engine

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// engine is the state of the process.
type engine struct {
	sqlquery.Start
	*database
	parent *parent
	tables []*table
	run    *run
	groups groups
	order  *textOrder // nil until the query is known to be valid
}

// current is how SQLite's callbacks, which cannot be closures, find the engine.
var current *engine

// parent is the connection to the server.
type parent struct {
	in    *bufio.Reader
	scans int   // the last ID
	rows  int64 // that full scans have returned

	mu  sync.Mutex // the watchdog writes too
	out *bufio.Writer
}

// send exits if the parent is gone.
func (p *parent) send(m sqlquery.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err := sqlquery.Send(p.out, m)
	if err == nil && m.Result != nil {
		err = sqlquery.WriteFrame(p.out, m.Result.Rows)
	}
	if err != nil || p.out.Flush() != nil {
		os.Exit(1)
	}
}

// Main runs the query on standard input, and returns the exit code.
func Main() int {
	p := &parent{in: bufio.NewReader(os.Stdin), out: bufio.NewWriter(os.Stdout)}
	current = &engine{parent: p, groups: groups{byContext: map[uintptr]*group{}}}
	result, err := current.serve()
	refusal, explained := errors.AsType[*sqlquery.Error](err)
	if err != nil && !explained {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	p.send(sqlquery.Message{Result: result, Error: refusal})
	return 0
}

func (e *engine) serve() (_ *sqlquery.Result, err error) {
	if err := sqlquery.Receive(e.parent.in, &e.Start); err != nil {
		return nil, err
	}
	go watch(e.parent, e.Disk)
	if e.database, err = open(e.Memory); err != nil {
		return nil, err
	}
	e.SQL = strings.TrimPrefix(e.SQL, "\ufeff")
	registerModule(e.database)
	registerHashed(e.database)
	if err := registerFunctions(e.database); err != nil {
		return nil, err
	}
	text := strings.ToLower(e.SQL)
	for i := range e.Tables {
		t := newTable(i, &e.Tables[i])
		e.tables = append(e.tables, t)
		// A job can have thousands of tables, and each takes time to create.
		name := strings.ToLower(t.Name)
		if strings.Contains(text, name) || strings.ContainsAny(name, "\"'`") || strings.Contains(text, "sqlite_") {
			if err := e.exec(t.createVirtual(sqlquery.Quote(t.Name))); err != nil {
				return nil, err
			}
		}
	}
	for copied := false; ; copied = true {
		e.run = newRun(e.SQL, copied)
		result, err := e.execute()
		var script string
		switch {
		case e.run.copy != nil:
			script = e.run.copy.copyScript(e.run)
		case e.run.rescans:
			script = rescanScript(e.tables)
		default:
			return result, cmp.Or(e.run.err, err)
		}
		e.run = newRun("", true)
		if err := e.exec(script); err != nil {
			return nil, cmp.Or(e.run.err, err)
		}
	}
}

// execute runs the user's statement once.
func (e *engine) execute() (*sqlquery.Result, error) {
	sqlite.Xsqlite3_set_authorizer(e.tls, e.db, callback(authorize), 0)
	defer sqlite.Xsqlite3_set_authorizer(e.tls, e.db, 0, 0)
	s, err := prepare(e.database, e.SQL, e.Tables)
	if err != nil {
		return nil, err
	}
	defer func() {
		sqlite.Xsqlite3_finalize(e.tls, s.handle)
		for _, p := range e.run.hashed {
			sqlite.Xsqlite3_finalize(e.tls, p.statement)
		}
	}()
	if slices.ContainsFunc(e.tables, func(t *table) bool { return t.form == hashable || t.form == hashed }) {
		sqlite.Xsqlite3_progress_handler(e.tls, e.db, progressSteps, callback(checkRescans), 0)
		defer sqlite.Xsqlite3_progress_handler(e.tls, e.db, 0, 0, 0)
	}
	if err := s.bind(e.Params); err != nil {
		return nil, err
	}
	if e.order == nil {
		e.order = newTextOrder(e.SQL, e.tables)
	}
	result, err := s.collect(e.Limit)
	if err == nil {
		result.Warnings = e.order.warnings
	}
	return result, err
}
