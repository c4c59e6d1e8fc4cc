package ingress

import (
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
)

const noKey = "record has no key"

// rejectAll accounts for the records that the ingress removed from a fetch, and applies the
// policies for invalid records.
func (rd *Reader) rejectAll(in *Source, fetch *router.Fetch) error {
	if fetch.Filtered+len(fetch.Rejected) == 0 {
		return nil
	}
	rd.Account.Charge(quota.IngressBytes, int64(fetch.FilteredBytes))
	for i := range fetch.Rejected {
		r, policy := &fetch.Rejected[i], in.spec.Invalid.Malformed
		if r.NoKey {
			policy = in.spec.Invalid.NoKey
		}
		rd.Account.Charge(quota.IngressBytes, int64(len(r.Key)+len(r.Value)))
		record := &r.Record
		if !r.Final {
			record = redrivable(in.spec, record)
		}
		if err := rd.reject(in, fetch, record, r.Cause, policy); err != nil {
			return err
		}
	}
	return nil
}

func (rd *Reader) countSkipped() {
	rd.counts.Skipped++
	rd.Scope.Stats.Skipped.Add(1)
}

// undecoded reports whether the ingress passed on a record without applying its format.
func undecoded(spec *functions.Ingress, record *router.Record) bool {
	return record.Oversized || record.Value == nil && spec.Invalid.Tombstone != functions.InvalidDeliver
}

// redrivable returns a copy of an undecoded record with the headers that a redrive needs.
func redrivable(spec *functions.Ingress, record *router.Record) *router.Record {
	r := *record
	r.Headers = append(r.Headers[:len(r.Headers):len(r.Headers)],
		router.Header{Key: router.LetterIngress, Value: []byte(spec.ID)},
		router.Header{Key: router.LetterTimestamp, Value: strconv.AppendInt(nil, r.Time, 10)})
	return &r
}
