package abi

// Result decodes the effects of a batch. Open validates everything, so iteration cannot fail. Call
// Next for each group, and then NextState and NextOp in any order. All slices are views of the
// opened bytes, which must not change.
type Result struct {
	out    []byte
	groups int    // not yet visited
	next   int    // where the next group starts
	single uint64 // a bit for each of the next groups, from the lowest on: it is a Single

	done  int
	code  uint16
	group int     // where the group at hand starts
	left  effects // of that, not yet visited
}

// effects are ops and state writes: how many, and where the next ones start.
type effects struct{ ops, writes, op, write int }

// Open validates out as the result of a batch whose group i has counts[i] messages. Any error is an
// [*Error]. The caller must check the range of StateWrite.Index.
func (r *Result) Open(out []byte, groups int, counts []int) error {
	*r = Result{}
	if len(out) < resultHeader {
		return &Error{true, faultShort, 0}
	}
	if le.Uint16(out) != Version {
		return &Error{true, faultVersion, 0}
	}
	if uint64(le.Uint32(out[4:])) != uint64(groups) || groups != len(counts) {
		return &Error{true, faultGroups, 4}
	}
	if uint64(le.Uint32(out[8:])) != uint64(len(out)) || len(out) > MaxBytes {
		return &Error{true, faultLength, 8}
	}
	ext := uint64(le.Uint32(out[12:]))
	if ext > uint64(len(out)-resultHeader) {
		return &Error{true, faultShort, 12}
	}
	first := resultHeader + pad8(int(ext))
	at, single := first, uint64(0)
	for i := range groups {
		if n := checkSingle(out, at); n > 0 && counts[i] == 1 {
			at, single = at+n, single|1<<i
			continue
		}
		n, err := checkGroup(out, at, counts[i])
		if err != nil {
			return err
		}
		at += n
	}
	if at != len(out) {
		return &Error{true, faultLength, at}
	}
	r.out, r.groups, r.next, r.single = out, groups, first, single
	return nil
}

// checkGroup checks the group result at byte at, for a group of count messages, and returns its length.
func checkGroup(out []byte, at, count int) (int, error) {
	if at > len(out)-groupResult {
		return 0, &Error{true, faultShort, at}
	}
	h := (*[groupResult]byte)(out[at : at+groupResult])
	n, ops, text, ext := uint64(le.Uint32(h[:])), uint64(le.Uint32(h[16:])), uint64(le.Uint32(h[20:])), uint64(le.Uint32(h[24:]))
	if n > uint64(len(out)-at) || n < groupResult || n%8 != 0 {
		return 0, &Error{true, faultShort, at}
	}
	if ops%8 != 0 || groupResult+ops+(text+7)&^7+(ext+7)&^7 > n {
		return 0, &Error{true, faultLength, at + 16}
	}
	done, failed := uint64(le.Uint32(h[4:])), le.Uint16(h[8:]) != 0
	if failed && done >= uint64(count) || !failed && done != uint64(count) {
		return 0, &Error{true, faultDone, at + 4}
	}
	opsEnd := at + groupResult + int(ops)
	if err := checkOps(out[:opsEnd], at+groupResult, int(le.Uint32(h[12:])), int(done)); err != nil {
		return 0, err
	}
	writes := opsEnd + pad8(int(text)) + pad8(int(ext))
	return int(n), checkWrites(out[:at+int(n)], writes, int(le.Uint16(h[10:])))
}

// checkOps checks that out from byte at on is exactly ops ops, of messages below done.
func checkOps(out []byte, at, ops, done int) error {
	last, replied := 0, -1
	for range ops {
		if len(out)-at < opHeader {
			return &Error{true, faultShort, at}
		}
		h := (*[opHeader]byte)(out[at : at+opHeader])
		n := uint64(le.Uint32(h[:]))
		if n > uint64(len(out)-at) {
			return &Error{true, faultShort, at}
		}
		parts := opHeader + uint64(le.Uint16(h[6:])) + uint64(le.Uint32(h[12:])) + uint64(le.Uint32(h[16:])) +
			uint64(le.Uint16(h[20:])) + uint64(le.Uint16(h[22:])) + uint64(le.Uint32(h[24:]))
		if n != (parts+7)&^7 {
			return &Error{true, faultLength, at}
		}
		message := int(le.Uint32(h[8:]))
		if message < last || message >= done {
			return &Error{true, faultMessage, at + 8}
		}
		last = message
		switch OpKind(h[4]) {
		case Send, Egress, Later, Cancel:
		case At, Stamp, Punctuate:
		case Complete, Request:
		case Reply, Respond, Hold:
			if replied == message {
				return &Error{true, faultReply, at + 4}
			}
			replied = message
		default:
			return &Error{true, faultKind, at + 4}
		}
		at += int(n)
	}
	if at != len(out) {
		return &Error{true, faultLength, at}
	}
	return nil
}

// checkWrites checks that out from byte at on is exactly writes state writes, of rising indices.
func checkWrites(out []byte, at, writes int) error {
	last := -1
	for range writes {
		if len(out)-at < writeHeader {
			return &Error{true, faultShort, at}
		}
		h := (*[writeHeader]byte)(out[at : at+writeHeader])
		index := int(le.Uint16(h[:]))
		if index <= last {
			return &Error{true, faultState, at}
		}
		last = index
		if h[2] > 1 {
			return &Error{true, faultKind, at + 2}
		}
		n := (uint64(le.Uint32(h[4:])) + writeHeader + 7) &^ 7
		if n > uint64(len(out)-at) {
			return &Error{true, faultShort, at + 4}
		}
		at += int(n)
	}
	if at != len(out) {
		return &Error{true, faultLength, at}
	}
	return nil
}

// Next advances to the next group. It returns false after the last.
func (r *Result) Next() bool {
	if r.groups == 0 {
		return false
	}
	r.groups, r.single = r.groups-1, r.single>>1
	r.group = r.next
	r.next += int(le.Uint32(r.header()[:]))
	r.Rewind()
	return true
}

// Rewind returns to the first state write and the first op of the current group.
func (r *Result) Rewind() {
	h := r.header()
	r.done, r.code = int(le.Uint32(h[4:])), le.Uint16(h[8:])
	r.left.ops, r.left.op = int(le.Uint32(h[12:])), r.group+groupResult
	r.left.writes = int(le.Uint16(h[10:]))
	r.left.write = r.group + groupResult + int(le.Uint32(h[16:])) + pad8(int(le.Uint32(h[20:]))) + pad8(int(le.Uint32(h[24:])))
}

// header is that of the group at hand.
func (r *Result) header() *[groupResult]byte {
	return (*[groupResult]byte)(r.out[r.group : r.group+groupResult])
}

// Done returns the number of messages in the group that succeeded.
func (r *Result) Done() int { return r.done }

// Failure reports whether and why the message at index Done failed. That message has no effects,
// and later ones were not run. text comes from the guest and may be invalid UTF-8; its first line
// is a summary.
func (r *Result) Failure() (code uint16, text []byte, failed bool) {
	if r.code == 0 {
		return 0, nil, false
	}
	h := r.header()
	text, _ = part(r.out, r.group+groupResult+int(le.Uint32(h[16:])), int(le.Uint32(h[20:])))
	return r.code, text, true
}

// NextState reads the group's next state write into s. It returns false after the last.
func (r *Result) NextState(s *StateWrite) bool {
	if r.left.writes == 0 {
		return false
	}
	r.left.writes--
	at := r.left.write + writeHeader
	h := (*[writeHeader]byte)(r.out[r.left.write:at])
	size := int(le.Uint32(h[4:]))
	s.Index, s.Delete, s.Value = int(le.Uint16(h[:])), h[2] == 1, nil
	if !s.Delete {
		s.Value, _ = part(r.out, at, size)
	}
	r.left.write = at + pad8(size)
	return true
}

// Ops returns the number of unread ops in the group.
func (r *Result) Ops() int { return r.left.ops }

// NextOp reads the group's next op into op. It returns false after the last.
func (r *Result) NextOp(op *Op) bool {
	if r.left.ops == 0 {
		return false
	}
	r.left.ops--
	out, at := r.out, r.left.op+opHeader
	h := (*[opHeader]byte)(out[r.left.op:at])
	r.left.op += int(le.Uint32(h[:]))
	op.Kind, op.Message = OpKind(h[4]), int(le.Uint32(h[8:]))
	op.NoKey, op.NoValue = h[5]&NoKey != 0, h[5]&NoValue != 0
	op.Delay = int64(le.Uint64(h[32:]))
	op.Target, at = part(out, at, int(le.Uint16(h[6:])))
	op.Key, at = part(out, at, int(le.Uint32(h[12:])))
	op.Value, at = part(out, at, int(le.Uint32(h[16:])))
	if le.Uint64(h[20:]) == 0 { // as most have
		op.Topic, op.Type, op.Ext = nil, nil, nil
		return true
	}
	op.Topic, at = part(out, at, int(le.Uint16(h[20:])))
	op.Type, at = part(out, at, int(le.Uint16(h[22:])))
	op.Ext, _ = part(out, at, int(le.Uint32(h[24:])))
	return true
}

// part is the n bytes of h from at on, and where the next part starts.
func part(h []byte, at, n int) ([]byte, int) { return h[at : at+n : at+n], at + n }
