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

// checkSavepoint returns an error if the database lacks output that preceded the savepoint from
// which the job starts.
func (l *lane) checkSavepoint(ctx context.Context, conn session, t *table) error {
	cookies, token := l.request.SavepointCookies, "savepoint-"+l.request.Savepoint
	if len(cookies) == 0 || slices.Contains(l.acceptedLosses(), token) {
		return nil
	}
	ids := slices.Sorted(maps.Keys(cookies))
	rows, err := conn.query(ctx, sql("SELECT coalesce(epoch, -1) FROM unnest($1::text[]) WITH ORDINALITY l(lane, n) LEFT JOIN "+
		t.markers()+" USING (lane) ORDER BY n", textArray(ids)))
	if err != nil || len(rows) != len(ids) {
		return cmp.Or(err, errResponse)
	}
	for i, id := range ids {
		marker, err := strconv.ParseInt(string(rows[i][0]), 10, 64)
		if err != nil {
			return errResponse
		}
		if required := lastPublished(cookies[id], nil); max(marker, 0) < int64(required) {
			return fmt.Errorf("the savepoint is newer than the database: %w", lossError(t, marker, required, token))
		}
	}
	return nil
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

func lossError(t *table, marker int64, required uint64, token string) error {
	found := fmt.Sprintf("its marker in %s is %d", t.markers(), marker)
	if marker < 0 {
		found = "it has no marker in " + t.markers()
	}
	return fmt.Errorf("%w: the database has lost commits: a lane wrote checkpoint %d, but %s; "+
		"restore the database and restart the job, or continue without those rows by deploying egress %s with acceptLoss: %s",
		router.ErrMarker, required, found, t.settings.ID, token)
}
