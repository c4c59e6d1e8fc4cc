package registry

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
)

// avroCodec uses plain JSON instead of Avro's JSON encoding, whose wrapped unions and binary
// decimals fit neither a function's types nor an expression.
type avroCodec struct {
	plan  *avroPlan
	as020 bool // see Schema.As020
}

func (c avroCodec) decode(o *Output, f Frame) {
	d := avroDecoder{o, f.Payload}
	if c.plan.writer.kind == avroBytes { // Confluent's serializer writes no length for this schema
		length, size := binary.Varint(d.in)
		o.StartsWithLength = size > 0 && length == int64(len(d.in)-size)
		if !o.StartsWithLength || !o.options.StripLength {
			d.in = appendAvroBytes(nil, d.in)
		}
	}
	if d.value(c.plan, true, 0); o.err == nil && len(d.in) > 0 {
		o.fail(fmt.Errorf("%d bytes follow the value", len(d.in)))
	}
}

// avroDecoder runs a plan. After a failure its reads return zero values, and its loops end.
type avroDecoder struct {
	*Output
	in []byte
}

var errTruncated = errors.New("the data is truncated or damaged")

func (d *avroDecoder) long() int64 {
	n, size := binary.Varint(d.in)
	if size <= 0 {
		d.fail(errTruncated)
		return 0
	}
	d.in = d.in[size:]
	return n
}

func (d *avroDecoder) take(n int64) (b []byte) {
	if n < 0 || n > int64(len(d.in)) {
		d.fail(errTruncated)
		return nil
	}
	b, d.in = d.in[:n], d.in[n:]
	return b
}

func (d *avroDecoder) littleEndian(size int64) uint64 {
	var b [8]byte
	copy(b[:], d.take(size))
	return binary.LittleEndian.Uint64(b[:])
}

// index reads the position of a union branch or an enum symbol.
func (d *avroDecoder) index(t *avroType) (int64, bool) {
	i := d.long()
	if i < 0 || i >= int64(len(t.branches)+len(t.symbols)) {
		d.fail(fmt.Errorf("%s has no index %d", t.name, i))
	}
	return i, d.err == nil
}

// block returns the number of items in the next block of an array or map. Items may take no bytes,
// so the input does not bound their number.
func (d *avroDecoder) block() int64 {
	n := d.long()
	if n < 0 {
		n = -n
		d.long() // the size in bytes
	}
	if n < 0 || n > int64(d.maxSteps) {
		d.fail(fmt.Errorf("an array or map has too many items: %d", uint64(n)))
	}
	if d.err != nil {
		return 0
	}
	return n
}

func (d *avroDecoder) enter(depth int) bool {
	if depth > maxAvroDepth {
		d.fail(errTooDeep)
	}
	return d.spend(1)
}

// value converts one value. If named is set and the value is a record, its name is reported.
func (d *avroDecoder) value(p *avroPlan, named bool, depth int) {
	if d.fail(p.err); !d.enter(depth) {
		return
	}
	if p.reader.kind == avroUnion && p.writer.kind != avroUnion {
		d.value(p.element, named || p.ambiguous, depth)
		return
	}
	switch w := p.writer; w.kind {
	case avroNull:
		d.raw("null")
	case avroBoolean:
		d.JSON = strconv.AppendBool(d.JSON, d.littleEndian(1) != 0)
	case avroInt, avroLong:
		d.number(p)
	case avroFloat:
		if f := float64(math.Float32frombits(uint32(d.littleEndian(4)))); p.reader.kind == avroFloat {
			d.float(f, 32)
		} else {
			d.float(f, 64)
		}
	case avroDouble:
		d.float(math.Float64frombits(d.littleEndian(8)), 64)
	case avroBytes, avroString:
		d.bytes(p, d.take(d.long()))
	case avroFixed:
		d.bytes(p, d.take(int64(w.size)))
	case avroEnum:
		if i, ok := d.index(w); ok && p.symbols[i] != nil {
			d.text(p.symbols[i])
		} else if ok {
			d.fail(fmt.Errorf("enum %s of the reader schema has no symbol %.80q and no default", p.reader.name, w.symbols[i]))
		}
	case avroUnion:
		if i, ok := d.index(w); ok {
			d.value(p.branches[i], named || p.ambiguous, depth)
		}
	case avroArray:
		d.array(p.element, depth+1)
	case avroMap:
		d.entries(p.element, depth+1)
	case avroRecord:
		d.record(p, named, depth+1)
	}
}

func (d *avroDecoder) number(p *avroPlan) {
	switch n := d.long(); {
	case p.writer.kind == avroInt && n != int64(int32(n)):
		d.fail(fmt.Errorf("%d is out of range for an int", n))
	case p.reader.kind == avroFloat:
		d.float(float64(float32(n)), 32)
	case p.reader.kind == avroDouble:
		d.float(float64(n), 64)
	default:
		d.logicalInteger(n, p.logical)
	}
}

func (d *avroDecoder) bytes(p *avroPlan, b []byte) {
	inner := avroDecoder{d.Output, b}
	switch kind := d.effective(p.logical); {
	case d.err != nil:
	case p.reader.kind == avroString:
		d.text(b)
	case kind == logicalDecimal:
		d.decimal(b, int64(p.logical.scale), p.reader.logical.scale > 0)
	case kind == logicalBigDecimal:
		d.decimal(inner.take(inner.long()), inner.long(), true)
	case kind == logicalUUID:
		d.raw(`"`)
		for _, part := range [...][]byte{b[:4], b[4:6], b[6:8], b[8:10], b[10:]} {
			d.JSON = append(hex.AppendEncode(d.JSON, part), '-')
		}
		d.JSON[len(d.JSON)-1] = '"'
	case kind == logicalDuration:
		d.JSON = fmt.Appendf(d.JSON, `{"Months":%d,"Days":%d,"Milliseconds":%d}`, inner.littleEndian(4), inner.littleEndian(4), inner.littleEndian(4))
	default:
		d.binary(b)
	}
}

func (d *avroDecoder) array(element *avroPlan, depth int) {
	d.raw("[")
	for i, left := 0, d.block(); left > 0 && d.fits(int(left)); i++ {
		d.beginElement(i)
		d.value(element, false, depth)
		d.endElement()
		if left--; left == 0 {
			left = d.block()
		}
	}
	d.close(']')
}

func (d *avroDecoder) entries(element *avroPlan, depth int) {
	first := d.open()
	for left := d.block(); left > 0 && d.err == nil; {
		d.beginMember(d.take(d.long()))
		d.value(element, false, depth)
		d.endMember()
		if left--; left == 0 {
			left = d.block()
		}
	}
	d.closeObject(first)
}

func (d *avroDecoder) record(p *avroPlan, named bool, depth int) {
	written := p.writer.fields
	if d.effective(p.logical) == logicalVariableDecimal && len(written) == 2 && written[0].of.kind == avroInt && written[1].of.kind == avroBytes {
		scale := d.long()
		d.decimal(d.take(d.long()), scale, true)
		return
	}
	first := d.open()
	if named && d.options.InlineNames {
		d.textMember(nameMember, p.name)
	}
	if named && (!d.options.InlineNames || len(d.path) == 0) {
		d.name(p.name)
	}
	base := len(d.ends)
	d.ends = append(d.ends, len(d.JSON))
	for i := 0; i < len(p.fields) && d.err == nil; i++ {
		if f := &p.fields[i]; f.plan == nil {
			d.skip(written[i].of, depth)
		} else {
			d.field(f, depth)
		}
		d.ends = append(d.ends, len(d.JSON))
	}
	switch ends := d.ends[base:]; {
	case d.err != nil:
	case named && d.options.InlineNames: // the plan does not have the place of the name
		for _, i := range p.order {
			d.members = append(d.members, member{p.fields[i].name, ends[i], ends[i+1]})
		}
		d.reorder(first)
	case !p.sorted && d.spend((len(d.JSON)-ends[0])/copiedPerStep):
		d.scratch = append(d.scratch[:0], d.JSON[ends[0]:]...)
		at := ends[0]
		for _, i := range p.order {
			at += copy(d.JSON[at:], d.scratch[ends[i]-ends[0]:ends[i+1]-ends[0]])
		}
	}
	d.ends, d.members = d.ends[:base], d.members[:first]
	d.close('}')
}

func (d *avroDecoder) field(f *fieldPlan, depth int) {
	d.path = append(d.path, segment{f.name, -1})
	d.JSON = append(d.JSON, f.key...)
	if f.fallback == nil {
		d.value(f.plan, false, depth)
	} else {
		rest := d.in
		d.in = f.fallback
		d.value(f.plan, false, depth)
		d.in = rest
	}
	d.endElement()
}

func (d *avroDecoder) skip(t *avroType, depth int) {
	if !d.enter(depth) {
		return
	}
	switch t.kind {
	case avroBoolean, avroInt, avroLong, avroEnum:
		d.long()
	case avroFloat:
		d.take(4)
	case avroDouble:
		d.take(8)
	case avroBytes, avroString:
		d.take(d.long())
	case avroFixed:
		d.take(int64(t.size))
	case avroUnion:
		if i, ok := d.index(t); ok {
			d.skip(t.branches[i], depth)
		}
	case avroRecord:
		for i := 0; i < len(t.fields) && d.err == nil; i++ {
			d.skip(t.fields[i].of, depth+1)
		}
	case avroArray, avroMap:
		for left := d.block(); left > 0 && d.err == nil; {
			if t.kind == avroMap {
				d.take(d.long())
			}
			d.skip(t.element, depth+1)
			if left--; left == 0 {
				left = d.block()
			}
		}
	}
}
