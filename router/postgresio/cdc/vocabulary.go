package cdc

import (
	"fmt"
	"hash/crc32"
	"strings"
)

// term is something in the catalog that decides how a column's stored values read.
type term struct {
	Column int
	Label  uint32 // the OID of an enum's value, or 0
	Enum   uint32 // the OID of that enum
	Text   string
	OfType bool // otherwise Text is the column's name
	Filled bool // the column was added with a value for the existing rows
}

// vocabulary is a digest of a table's terms. A change to them alters rows without writing any.
type vocabulary struct {
	Column int    `json:"column"` // the highest; 0 if the vocabulary is unknown
	Label  uint32 `json:"label,omitempty"`
	Names  uint32 `json:"names"`
	Types  uint32 `json:"types,omitempty"`
	// Weighted counts each term times its column's number, which locates a change without a digest per column.
	Weighted uint32 `json:"weighted,omitempty"`
}

func vocabularyOf(t *table) (v vocabulary) {
	for _, term := range t.Terms {
		v.Column, v.Label = max(v.Column, term.Column), max(v.Label, term.Label)
	}
	return v.digest(t)
}

// digest omits the columns and enum values that were added after v.
func (v vocabulary) digest(t *table) vocabulary {
	v.Names, v.Types, v.Weighted = 0, 0, 0
	for _, term := range t.Terms {
		sum := crc32.ChecksumIEEE(fmt.Appendln(nil, term.Column, term.Label, term.Text))
		switch {
		case term.Column > v.Column || term.Label > v.Label:
			continue
		case term.OfType:
			v.Types += sum
		default:
			v.Names += sum
		}
		v.Weighted += sum * uint32(term.Column)
	}
	return v
}

// changesIn returns what has changed a table's rows since it had this vocabulary.
func (v vocabulary) changesIn(t *table) (causes []string) {
	switch now := v.digest(t); {
	case v.Column == 0:
		return nil
	case now.Names != v.Names:
		causes = append(causes, v.locate(now, t)+" was renamed or dropped")
	case now.Types != v.Types:
		causes = append(causes, "an enum value was renamed or the type was altered in "+v.locate(now, t))
	}
	for _, term := range t.Terms {
		if term.Filled && term.Column > v.Column {
			return append(causes, "column "+term.Text+" was added with a default")
		}
	}
	return causes
}

// locate names the column in which two digests differ.
func (v vocabulary) locate(now vocabulary, t *table) string {
	for n := 1; n <= v.Column; n++ {
		if uint32(n)*(now.Names+now.Types-v.Names-v.Types) != now.Weighted-v.Weighted {
			continue
		}
		for _, term := range t.Terms {
			if term.Column == n && !term.OfType {
				return "column " + term.Text
			}
		}
		return fmt.Sprint("column number ", n) // the catalog forgets a dropped column's name
	}
	return "at least one column"
}

func (s *session) warnAltered(t *table, causes []string) {
	if len(causes) > 0 {
		s.warnOutdated("table "+t.Setting, strings.Join(causes, ", and ")+", so the rows that the job has read are outdated")
	}
}
