package abi

// Reader iterates over a batch's groups with Next, and over their messages with NextMessage. It
// validates each block on arrival; check Err after a method returns false. All slices are views of
// the batch.
type Reader struct {
	Cursor
	Key   []byte // the current group's key
	Value []byte // the current message's value

	values []extent
}

// extent is where a state's value lies in the batch.
type extent struct {
	at, size int
	present  bool
}

// Next advances to the next group, skipping the rest of the current one, and loads its states.
func (r *Reader) Next() bool {
	if !r.Cursor.Next() {
		return false
	}
	r.Key, r.values = bytesOf(r.Cursor.Key()), r.values[:0]
	for range r.States() {
		at, size, present := r.NextState()
		r.values = append(r.values, extent{at, size, present})
	}
	return r.at <= r.next || r.fail(faultShort, r.next)
}

// State returns one of the group's states by its index in the description.
func (r *Reader) State(i int) (value []byte, present bool) {
	e := r.values[i]
	if !e.present {
		return nil, false
	}
	return r.Bytes(e.at, e.size), true
}

// NextMessage advances to the group's next message. It returns false after the last.
func (r *Reader) NextMessage() bool {
	if !r.Cursor.NextMessage() {
		return false
	}
	r.Value = r.Cursor.Value()
	return true
}
