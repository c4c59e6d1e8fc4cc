package wasm

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
)

// maxSymbolBytes has room for a mangled Rust name, which cannot be demangled after it is cut.
const maxSymbolBytes = 1024

// symbols returns the names of a module's functions, by their indexes after rewriting.
func symbols(binary []byte) map[uint32]string {
	m, refusal := decode(binary)
	if refusal != nil {
		return nil
	}
	names, shift := map[uint32]string{}, uint32(1) // for the import of yield
	if slices.ContainsFunc(m.imports, func(f funcImport) bool { return f.module == hostModule && f.name == yieldName }) {
		shift = 0
	}
	for c := (&cursor{b: m.names}); !c.done(); {
		id := c.u8()
		sub := &cursor{b: c.take(c.u32())}
		if id != functionNames {
			continue
		}
		for range sub.count("names", maxFunctions+maxImports) {
			index := sub.u32()
			names[index+shift] = symbol(sub.take(sub.u32()))
		}
		break
	}
	if m.standard {
		goSymbols(staticData(m), func(function uint32, name []byte) { names[uint32(len(m.imports))+function+shift] = symbol(name) })
	}
	for n, name := range helperNames {
		names[uint32(len(m.imports)+len(m.bodies)+n)+shift] = name
	}
	return names
}

// symbol makes a guest's text safe to print.
func symbol(name []byte) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, string(name[:min(len(name), maxSymbolBytes)]))
}

// staticData returns the start of a module's initial memory.
func staticData(m *module) (memory []byte) {
	for _, s := range m.segments {
		if end := int(s.at) + len(s.data); end <= MaxModuleBytes {
			memory = append(memory, make([]byte, max(end-len(memory), 0))...)
			copy(memory[s.at:], s.data)
		}
	}
	return memory
}

// firstFunction is the Go linker's funcValueOffset.
const firstFunction = 0x1000

// goSymbols reads the Go runtime's function table (runtime.pcHeader). Unlike the name section, it
// survives -ldflags=-s and keeps punctuation. debug/gosym has no limits for untrusted input.
func goSymbols(memory []byte, found func(function uint32, name []byte)) {
	const (
		magic                         = "\xf1\xff\xff\xff\x00\x00\x01\x08"
		countAt, namesAt, functionsAt = 8, 32, 64
	)
	start := bytes.Index(memory, []byte(magic))
	if start < 0 {
		return
	}
	table := memory[start:]
	word := func(at int) int {
		if at+4 > len(table) {
			return len(table)
		}
		return int(le.Uint32(table[at:]))
	}
	entries := word(functionsAt)
	for n := range min(word(countAt), maxFunctions, (len(table)-entries)/8) {
		function, info := word(entries+8*n), entries+word(entries+8*n+4)
		if word(entries+8)-word(entries) >= 1<<16 { // older toolchains store program counters
			function >>= 16
		}
		text := table[min(word(namesAt)+word(info+4), len(table)):]
		if name, _, _ := bytes.Cut(text[:min(len(text), maxNameBytes)], []byte{0}); len(name) > 0 {
			found(uint32(function-firstFunction), name)
		}
	}
}
