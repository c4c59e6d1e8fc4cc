package values

import (
	"bytes"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// mark reports to the guest that the current conversion may change a value. The guest then finds
// the place, and decides by its edition what to do.
func (c *Converter) mark() {
	if at := c.layout.checks; at != 0 && !c.marked {
		c.marked = true
		le.PutUint64(c.bytes(at+abi.CheckMarks, 8), c.word(at+abi.CheckMarks)+1)
	}
}

// markIfUnchecked marks the conversion of a layout's root if it has abi.LayoutUnchecked.
func (c *Converter) markIfUnchecked(root *valueType) {
	if root.unchecked {
		c.mark()
	}
}

// checkFloat marks a number that f has rounded.
func (d *decoder) checkFloat(f float64, bits int, number []byte) {
	if d.layout.checks == 0 {
		return
	}
	d.spend(4 * costValue)
	if abi.IsFloat(f, bits, view(number)) {
		return
	}
	d.spend(costSlowValue)
	if !abi.FitsFloat(f, bits, view(number)) {
		d.mark()
	}
}

// checkString marks a string in which invalid UTF-8 or half a surrogate pair was replaced.
func (d *decoder) checkString(escaped, decoded []byte) {
	if d.layout.checks == 0 || !bytes.Contains(decoded, []byte("\ufffd")) {
		return
	}
	if !utf8.Valid(escaped) || bytes.Contains(escaped, []byte(`\ud`)) || bytes.Contains(escaped, []byte(`\uD`)) {
		d.mark()
	}
}

// longNumber stores the number at i in an interface as its text, if a float64 would round it and the
// guest has a type for it. Otherwise it returns declined.
func (d *decoder) longNumber(box *valueType, at uint64, i int) int {
	if d.layout.checks == 0 {
		return declined
	}
	numberType := d.word(d.layout.checks + abi.CheckNumberType)
	if numberType == 0 {
		return declined
	}
	if end, number := d.src.decimal(i); end >= 0 && (number.digits < shortDigits || number.spells(number.float())) {
		return declined
	}
	f, end := d.slowFloat(64, i)
	if end < 0 || !abi.UntypedKeepsText(f, view(d.src[i:end])) {
		return declined
	}
	d.spend(4 * costValue)
	data := d.allocate(box.pool, stringSize)
	d.storeWords(at, numberType, data)
	return d.numberText(data, i)
}
