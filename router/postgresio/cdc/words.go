package cdc

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// This file compares the names in the stream with the catalog. The periodic check alone would miss a
// column or an enum value that is added, used and renamed between two of its runs.

// word is a value of an enum, or a column's name if enum is 0.
type word struct {
	enum uint32
	text string
}

// words tracks those in one relation's changes.
type words struct {
	checked map[word]bool
	fresh   []word
	finders []field // for the columns that contain enums
}

func (w *words) note(enum uint32, text []byte) {
	if !w.checked[word{enum, string(text)}] {
		w.fresh = append(w.fresh, word{enum, string(text)})
	}
}

func newWords(ctx context.Context, db conn, columns []column) (*words, error) {
	w := &words{checked: map[word]bool{}}
	for i, c := range columns {
		w.note(0, []byte(c.Name))
		if find, err := w.finder(ctx, db, c.Type); err != nil {
			return nil, err
		} else if find != nil {
			w.finders = append(w.finders, field{column: i, encode: find})
		}
	}
	return w, nil
}

const firstUserOID = 16384

// finder returns an encoder that only notes the enum values within a value, or nil if the type has none.
func (w *words) finder(ctx context.Context, db conn, oid uint32) (encoder, error) {
	if oid < firstUserOID {
		return nil, nil
	}
	var t struct {
		Kind  string
		Inner []uint32
	}
	err := db.get(ctx, &t, `SELECT json_build_object('kind', typtype, 'inner', array_remove(ARRAY[typbasetype, typelem]
		|| ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 ORDER BY attnum)
		|| ARRAY(SELECT rngsubtype FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)), 0::oid)::int8[]) FROM pg_type t WHERE oid = $1`, fmt.Sprint(oid))
	inner := make([]encoder, len(t.Inner))
	for i := 0; i < len(inner) && err == nil; i++ {
		inner[i], err = w.finder(ctx, db, t.Inner[i])
	}
	switch {
	case t.Kind == "e":
		return func(b, text []byte) []byte { w.note(oid, text); return b }, err
	case err != nil || !slices.ContainsFunc(inner, func(e encoder) bool { return e != nil }):
		return nil, err
	case t.Kind == "d":
		return inner[0], nil
	case t.Kind == "b":
		return arrayOf(inner[0], ','), nil
	case t.Kind == "c":
		return membersOf(inner, "()"), nil
	}
	return membersOf(inner, "()[]"), nil
}

// membersOf passes the members of a composite, range or multirange value to the encoders in turn.
func membersOf(inner []encoder, brackets string) encoder {
	return func(b, text []byte) []byte {
		if string(text) == "empty" {
			return b
		}
		var member []byte
		for i, n, quoted := 1, 0, false; i < len(text); i++ {
			switch c := text[i]; {
			case i == len(text)-1 || c == ',' && !quoted:
				if encode := inner[n%len(inner)]; encode != nil && len(member) > 0 {
					b = encode(b, member)
				}
				member, n = member[:0], n+1
			case quoted && (c == '"' || c == '\\') && text[i+1] == c:
				member, i = append(member, c), i+1
			case c == '"':
				quoted = !quoted
			case quoted || strings.IndexByte(brackets, c) < 0:
				member = append(member, c)
			}
		}
		return b
	}
}

// checkWords warns of a row's words that the catalog no longer has, and adds the others to the vocabulary.
func (c *changes) checkWords(ctx context.Context, r *relation, values row) error {
	s, w := c.session, r.words
	for _, f := range w.finders {
		if value := values[f.column]; value != nil {
			f.encode(nil, value)
		}
	}
	if len(w.fresh) == 0 {
		return nil
	}
	var hidden bool // a commit is in the log before others see it, as while it waits for a standby
	err := s.db.get(ctx, &hidden, "SELECT to_json(EXISTS (SELECT FROM pg_locks WHERE transactionid = $1::xid))", fmt.Sprint(c.current.Last.XID))
	if err != nil {
		return err
	}
	now, err := describe(ctx, s.db, []string{r.setting}, "")
	if err != nil {
		return err
	}
	t, at := now[0], &s.out.sent
	if t.OID != c.change.relation {
		return s.verify(ctx) // reports that the table was renamed or replaced
	}
	for _, term := range t.Terms {
		if term.Enum != 0 || !term.OfType {
			w.checked[word{term.Enum, term.Text}] = true
		}
	}
	at.Tables = slices.Clone(at.Tables)
	p := &at.Tables[slices.IndexFunc(at.Tables, func(p progress) bool { return p.OID == t.OID })]
	causes := p.Vocabulary.changesIn(t)
	for _, used := range w.fresh {
		switch {
		case w.checked[used] || hidden:
		case used.enum == 0:
			causes = append(causes, "column "+used.text+" was renamed or dropped")
		default:
			causes = append(causes, fmt.Sprintf("enum value %q was renamed", used.text))
		}
		w.checked[used] = true
	}
	p.Vocabulary, w.fresh = vocabularyOf(t), nil
	s.warnAltered(t, slices.Compact(causes))
	return nil
}
