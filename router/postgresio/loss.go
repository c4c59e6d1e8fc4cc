package postgresio

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// CookieWith implements router.LossDetector.
func (l *lane) CookieWith(unpublished []uint64) []byte {
	cookie := binary.LittleEndian.AppendUint64(nil, l.marker.Load())
	cookie = binary.LittleEndian.AppendUint64(cookie, l.previous.Load())
	for _, number := range unpublished {
		cookie = binary.LittleEndian.AppendUint64(cookie, number)
	}
	return cookie
}

// lastPublished returns the newest outbox that the database must have, because the job no longer does.
func lastPublished(cookie []byte, pending []router.Pending) (last uint64) {
	for ; len(cookie) >= 8; cookie = cookie[8:] {
		if number := binary.LittleEndian.Uint64(cookie); len(pending) == 0 || number < pending[0].Number {
			last = max(last, number)
		}
	}
	return last
}

// checkFormerLanes returns an error if the database lacks output of lanes that no longer run: those of
// a savepoint, or of removed tasks and egresses. last is the restored checkpoint.
func (l *lane) checkFormerLanes(ctx context.Context, conn session, t *table, last uint64) error {
	cookies, savepoint := l.request.SavepointCookies, l.request.Savepoint
	if len(cookies) == 0 || savepoint != "" && slices.Contains(l.acceptedLosses(), "savepoint-"+savepoint) {
		return nil
	}
	ids := slices.Sorted(maps.Keys(cookies))
	markers, err := findMarkers(ctx, conn, t, ids)
	if err != nil {
		return err
	}
	_, destination, _ := strings.Cut(l.request.Owner, "-")
	for i, id := range ids {
		switch required := lastPublished(cookies[id], nil); {
		case markers[i] >= int64(required):
		case markers[i] < 0 && !strings.Contains(id, "-"+destination+"-"): // it wrote somewhere else
		case savepoint != "":
			return fmt.Errorf("the savepoint is newer than the database: %w", l.lossError(markers[i], required, "savepoint-"+savepoint))
		case !l.acceptsLoss(required):
			return l.lossError(markers[i], required, fmt.Sprint(l.jobPrefix(), last))
		}
	}
	return nil
}

// otherMarkerTables lists the readable marker tables with the same owner as $1. Reading another
// role's table could run that role's code.
const otherMarkerTables = `
SELECT c.oid::regclass FROM pg_class c JOIN pg_class own USING (relname, relkind, relowner)
WHERE own.oid = to_regclass($1) AND c.oid <> own.oid
	AND has_schema_privilege(c.relnamespace, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')`

// findMarkers returns the marker of each lane, or -1. A removed egress may have used another schema.
func findMarkers(ctx context.Context, conn session, t *table, ids []string) ([]int64, error) {
	others, err := conn.query(ctx, sql(otherMarkerTables, t.markers()))
	if err != nil {
		return nil, err
	}
	tables := []string{t.markers()}
	for _, row := range others {
		tables = append(tables, string(row[0]))
	}
	const read = "SELECT lane, epoch FROM "
	rows, err := conn.query(ctx, sql("SELECT coalesce(max(epoch), -1) FROM unnest($1::text[]) WITH ORDINALITY l(lane, n) LEFT JOIN ("+
		read+strings.Join(tables, " UNION ALL "+read)+") m USING (lane) GROUP BY n ORDER BY n", textArray(ids)))
	if hasState(err, undefinedTable) { // one was just dropped
		return nil, errAgain
	}
	if err != nil || len(rows) != len(ids) {
		return nil, cmp.Or(err, errResponse)
	}
	markers := make([]int64, len(ids))
	for i, row := range rows {
		if markers[i], err = strconv.ParseInt(string(row[0]), 10, 64); err != nil {
			return nil, errResponse
		}
	}
	return markers, nil
}

// acceptedLosses returns the values of acceptLoss. Each covers the whole database.
func (l *lane) acceptedLosses() (tokens []string) {
	for _, g := range l.targets {
		tokens = append(tokens, g.settings.Text("acceptLoss"))
	}
	return tokens
}

func lossPrefix(owner string) string {
	return fmt.Sprintf("job-%08x-through-", uint32(functions.Hash([]byte(owner))))
}

// jobPrefix ties a value of acceptLoss to this job, whose successor counts checkpoints from 1 again.
func (l *lane) jobPrefix() string {
	uid, _, _ := strings.Cut(l.request.Owner, "-")
	return lossPrefix(uid)
}

func (l *lane) acceptsLoss(required uint64) bool {
	for _, token := range l.acceptedLosses() {
		for _, prefix := range []string{l.jobPrefix(), lossPrefix(l.request.Owner)} { // older releases printed the second
			text, ours := strings.CutPrefix(token, prefix)
			if through, err := strconv.ParseUint(text, 10, 64); ours && err == nil && required <= through {
				return true
			}
		}
	}
	return false
}

func (l *lane) lossError(marker int64, required uint64, token string) error {
	found := fmt.Sprintf("a lane wrote checkpoint %d, but its row in weir_markers has %d", required, marker)
	if marker < 0 {
		found = "a lane's row in weir_markers is missing"
	}
	return fmt.Errorf("%w: the database has lost commits: any of the job's tables in %s may lack rows, because %s; "+
		"restore the database and restart the job, or continue without those rows by deploying egress %s with acceptLoss: %s",
		router.ErrMarker, pgconnect.Location(l.settings), found, l.settings.ID, token)
}
