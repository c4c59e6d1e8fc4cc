package window

import "encoding/binary"

// ID names an entry of an address: a pane if Chunk is 0, and otherwise a chunk of its messages.
type ID struct{ Pane, Chunk int64 }

// Plus returns the nth entry of a Read that starts at id.
func (id ID) Plus(n int) ID {
	if id.Chunk > 0 {
		return ID{id.Pane, id.Chunk + int64(n)}
	}
	return ID{Pane: id.Pane + int64(n)}
}

// Append appends the stored form of the ID: i64 pane, uvarint chunk.
func (id ID) Append(b []byte) []byte {
	return binary.AppendUvarint(binary.BigEndian.AppendUint64(b, uint64(id.Pane)), uint64(id.Chunk))
}

// Pane is a slice of time, or of a key's messages. It is stored as a little-endian i64 First, the
// uvarints Last-First, Early and Chunks, and then Data.
type Pane struct {
	Number      int64
	Exists      bool
	First, Last int64  // range of its messages' times
	Early       int64  // processing time of the last early firing that it scheduled
	Chunks      int64  // entries with earlier messages of a full window
	Data        []byte // the accumulator, or the latest messages
}

// chunkBytes limits the messages that are rewritten when a full window gets another.
const chunkBytes = 2 << 10

// Parse decodes a stored pane. Data refers to value. Exists is false if value is not a pane.
func (p *Pane) Parse(number int64, value []byte) {
	*p = Pane{Number: number}
	if len(value) < 8 {
		return
	}
	var fields [3]int64
	rest := value[8:]
	for i := range fields {
		field, n := binary.Uvarint(rest)
		if n <= 0 {
			return
		}
		fields[i], rest = int64(field), rest[n:]
	}
	p.Exists, p.First = true, int64(binary.LittleEndian.Uint64(value))
	p.Last, p.Early, p.Chunks, p.Data = p.First+fields[0], fields[1], fields[2], rest
}

// AppendHeader appends the part of the stored form that precedes Data.
func (p *Pane) AppendHeader(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(p.First))
	b = binary.AppendUvarint(b, uint64(p.Last-p.First))
	b = binary.AppendUvarint(b, uint64(p.Early))
	return binary.AppendUvarint(b, uint64(p.Chunks))
}

// write stores p. In a full window, p.Data is appended to the messages of old.
func (o *Operator) write(old, p *Pane) {
	appends := o.Spec.Full && old.Exists
	if appends && len(old.Data)+len(p.Data) > chunkBytes {
		p.Chunks++
		o.Store.Write(ID{p.Number, p.Chunks}, old.Data)
		appends = false
	}
	b := p.AppendHeader(o.buffer[:0])
	if appends {
		b = append(append(b, old.Data...), ',')
	}
	o.buffer = append(b, p.Data...)
	o.Store.Write(ID{Pane: p.Number}, o.buffer)
}

// Read returns one pane.
func (o *Operator) Read(number int64) (p Pane) {
	o.values = o.Store.Read(o.values[:0], ID{Pane: number}, 1)
	p.Parse(number, o.values[0])
	return p
}

// readRange returns the panes in [from, to) that exist. They are valid until the next call.
func (o *Operator) readRange(from, to int64) []Pane {
	o.values, o.panes = o.Store.Read(o.values[:0], ID{Pane: from}, int(to-from)), o.panes[:0]
	for i, value := range o.values {
		if value != nil {
			o.panes = append(o.panes, Pane{})
			o.panes[len(o.panes)-1].Parse(from+int64(i), value)
		}
	}
	return o.panes
}

// remove deletes the panes whose number is below limit, with their chunks.
func (o *Operator) remove(panes []Pane, limit int64) {
	for i := 0; i < len(panes) && panes[i].Number < limit; i++ {
		for chunk := range panes[i].Chunks + 1 {
			o.Store.Write(ID{panes[i].Number, chunk}, nil)
		}
	}
}
