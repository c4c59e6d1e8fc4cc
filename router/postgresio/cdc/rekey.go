package cdc

import (
	"bytes"
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
)

// keyExpression evaluates the setting key, to find the updates that move a row to another key.
type keyExpression struct {
	decoder *format.Decoder
	text    []byte
}

// newKeyExpression returns nil if the ingress has none.
func newKeyExpression(spec *functions.Ingress) (*keyExpression, error) {
	t := spec.Topics[0]
	if t.Key == "" {
		return nil, nil
	}
	t.Format, t.Filter, t.EventTime = functions.FormatJSON, "", ""
	decoder, err := format.NewDecoder(&t, spec.Invalid, nil)
	return &keyExpression{decoder: decoder}, err
}

// of returns the key that an insert of the row would have, or nil.
func (k *keyExpression) of(ctx context.Context, r *relation, values row, from *origin) []byte {
	k.text = r.appendEvent(k.text[:0], &event{op: 'c', after: values, origin: from})
	record, err := k.decoder.Decode(ctx, router.Record{Key: r.appendKey(nil, values), Value: k.text, Time: from.time})
	if err != nil { // reported when the message itself is decoded
		return nil
	}
	return record.Key
}

// differs reports whether two rows have different keys. k may be nil.
func (k *keyExpression) differs(ctx context.Context, r *relation, a, b row, from *origin) bool {
	return k != nil && !bytes.Equal(k.of(ctx, r, a, from), k.of(ctx, r, b, from))
}

// needsOldRow reports whether a row's key depends on more than its primary key. k may be nil.
func (k *keyExpression) needsOldRow(ctx context.Context, r *relation, values row, from *origin) bool {
	if k == nil {
		return false
	}
	key := make(row, len(values))
	for _, i := range r.key {
		key[i] = values[i]
	}
	return k.differs(ctx, r, key, values, from)
}
