package model

import (
	"cmp"
	"fmt"
	"slices"
)

// pause is the time without a payment, in milliseconds, that a statement counts.
const pause = 300

// statement is the end of a merchant's payments in event-time order.
type statement struct{ lines, pauses, last int64 }

// expectLines expects the statement lines that no payment at or after the given time can precede.
func (m *Model) expectLines(earliest int64) {
	slices.SortFunc(m.unlisted, func(a, b Payment) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Seq, b.Seq))
	})
	for ; len(m.unlisted) > 0 && m.unlisted[0].At < earliest; m.unlisted = m.unlisted[1:] {
		p := m.unlisted[0]
		s := m.statements[p.Merchant]
		if s.lines > 0 && p.At > s.last+pause { // in a tie, the payment precedes the timer
			s.pauses++
		}
		s.lines, s.last = s.lines+1, p.At
		m.statements[p.Merchant] = s
		m.expect(StatementLine, fmt.Sprintf("%s-%d", p.Account, p.Seq), fmt.Sprint(s.lines, s.pauses), nil)
	}
}
