package tsbuild

import (
	"encoding/binary"
	"slices"
)

// Parts of the WASM binary format.
const (
	headerBytes = 8
	pageBytes   = 64 << 10

	sectionCustom    = 0
	sectionMemory    = 5
	sectionData      = 11
	sectionDataCount = 12

	opI32Const = 0x41
	opEnd      = 0x0B
)

// snapshotSection asks the host to initialise the module once and start instances from its memory.
const snapshotSection = "weir:snapshot"

// trailerOffset is the distance from the program's end, where its length is stored, to the end of
// the memory. The engine's allocator writes to the last few bytes.
const trailerOffset = 256

// link adds the parts of a program to the engine as a data segment.
//
// The engine's heap extends to the end of the memory, so the segment lies in free heap space. The
// engine first copies it to an allocation (load_program in engine.c), and link enlarges the memory
// so that the two cannot overlap. This avoids a fixed buffer in every instance.
func link(engine []byte, parts ...[]byte) []byte {
	var program []byte
	for _, part := range parts {
		program = binary.LittleEndian.AppendUint32(program, uint32(len(part)))
		program = append(append(program, part...), 0)
	}
	size := uint64(len(program))
	program = binary.LittleEndian.AppendUint32(program, uint32(size))

	var pages uint64
	module := slices.Clone(engine[:headerBytes])
	for rest := engine[headerBytes:]; len(rest) > 0; {
		id := rest[0]
		length, n := binary.Uvarint(rest[1:])
		body := rest[1+n:][:length]
		rest = rest[1+n+len(body):]
		switch id {
		case sectionMemory: // one memory, without a maximum
			pages, _ = binary.Uvarint(body[2:])
			pages += 2*size/pageBytes + 2
			body = binary.AppendUvarint([]byte{1, 0}, pages)
		case sectionDataCount:
			body = incrementCount(body)
		case sectionData:
			body = appendSegment(incrementCount(body), pages*pageBytes-trailerOffset-size, program)
		}
		module = appendSized(append(module, id), body)
	}
	return appendSized(append(module, sectionCustom), appendSized(nil, []byte(snapshotSection)))
}

// incrementCount returns a copy of a section with room in its count for one more entry.
func incrementCount(section []byte) []byte {
	count, n := binary.Uvarint(section)
	return append(binary.AppendUvarint(nil, count+1), section[n:]...)
}

func appendSegment(b []byte, address uint64, data []byte) []byte {
	b = append(b, 0, opI32Const)
	for ; address >= 0x40; address >>= 7 { // signed LEB128
		b = append(b, byte(address)|0x80)
	}
	return appendSized(append(b, byte(address), opEnd), data)
}

func appendSized(b, data []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(data))), data...)
}
