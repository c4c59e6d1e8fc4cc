package values

import (
	"bytes"

	"github.com/weir-run/weir/sdk/abi"
)

// splice completes a text that had patches. The output holds that text, followed by the part that
// the guest produced for each patch. If the result does not fit, the output is left as it was.
func (e *encoder) splice(at uint64) {
	patches, length, total := e.bytes(e.word(at), e.load(at+8, 4)*abi.PatchSize), e.word(at+16), e.word(at+24)
	within(length <= total && total <= uint64(len(e.out)))
	e.spend(int(total) + costByte*len(patches))
	input := append(e.spliced, e.out[:total]...)
	frame, parts, done := text(input[:length]), input[length:], uint64(0)
	for ; len(patches) > 0 && e.failure == 0; patches = patches[abi.PatchSize:] {
		size, flags, position := int(le.Uint32(patches)), le.Uint32(patches[4:]), le.Uint64(patches[32:])
		within(size <= len(parts) && done <= position && position <= length)
		before, part := frame[done:position], parts[:size]
		done, parts = position, parts[size:]
		if byte(flags) == abi.PartOmitted {
			label := int(flags >> abi.PatchLabelShift)
			within(label <= len(before))
			var comma bool
			if before, comma = bytes.CutSuffix(before[:len(before)-label], []byte{','}); !comma && frame.at(int(done)) == ',' {
				done++
			}
		}
		switch e.write(view(before)); byte(flags) {
		case abi.PartJSON:
			e.compact(part)
		case abi.PartText:
			e.string(part)
		default:
			e.write(view(part))
		}
	}
	if e.write(view(frame[done:])); e.failure != 0 {
		copy(e.out, input)
	}
	e.spliced = reuse(input)
}

func within(valid bool) {
	if !valid {
		panic(fault{errBounds})
	}
}

// compact validates JSON, and writes it without white space and with HTML characters escaped.
func (e *encoder) compact(s text) {
	e.spend(3 * costByte * len(s))
	if end, _ := s.skip(s.space(0), 0); s.space(end) != len(s) {
		e.failure = abi.ValueDeclined
		return
	}
	done, quoted := 0, false
	for i := 0; i < len(s); i++ {
		size := 1
		switch c := s[i]; {
		case c > ' ' && verbatim[c]:
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case c <= ' ' && !quoted:
			e.write(view(s[done:i]))
			done = i + 1
		case c == 0xE2 && s.at(i+1) == 0x80 && s.at(i+2)|1 == 0xA9: // U+2028 and U+2029
			size = 3
			fallthrough
		case c == '<', c == '>', c == '&':
			e.spend(costSlowByte)
			e.write(view(s[done:i]))
			e.escape(view(s[i : i+size]))
			done, i = i+size, i+size-1
		}
	}
	e.write(view(s[done:]))
}
