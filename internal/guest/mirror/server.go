// Package mirror serves collections to a guest in a worker process, with few round trips.
//
// The task's abi.Maps remains the authority. The worker's [Client] answers a read if it knows the
// result, and otherwise asks the [Server]. It learns in three ways:
//
//   - The response to a read has that collection for the batch's following keys too, if it is small.
//     After a batch whose maps were small, the next ones arrive with those maps.
//   - A batch arrives with the entries of large maps that its prefetch run has tried to read.
//   - It remembers the guest's writes. It assumes that they succeed, and sends them with its next
//     message. If one fails, the call must run again without that assumption.
package mirror

import (
	"errors"
	"slices"

	"github.com/weir-run/weir/internal/guest/worker"
	"github.com/weir-run/weir/sdk/abi"
)

// The kinds of collection, which determine what a Client may assume.
const (
	Opaque    byte = iota // nothing
	Map                   // reads have no effect
	Renewing              // a map whose reads renew its entries
	Broadcast             // a map that does not show the call's writes
	List
	Sum
	Min
	Max
)

// Aggregates has the types of the kinds from Sum on.
var Aggregates = []string{"sum[int64]", "min[int64]", "max[int64]"}

const (
	opGet = iota
	opNext
	opSet
	opDelete
	opBegin
)

const (
	// smallBytes limits a copied collection, a prefetched value and a deferred write.
	smallBytes = 8 << 10
	// A collection is copied if it has at most smallScan entries, or smallGet for a lookup in a map.
	smallScan, smallGet = 256, 16
	// firstCopies is the number of groups that get copies until most groups turn out to read.
	firstCopies = 4
	// eagerCalls is the number of calls that get copies unasked, before one checks that they are read.
	eagerCalls = 32
	// flushBytes of deferred writes cause a round trip. It also limits the wanted keys.
	flushBytes = 64 << 10
	// maxPrefetched limits the prefetched entries of a batch, in bytes.
	maxPrefetched = 1 << 20
	// maxRead is more than the largest entry.
	maxRead = 17 << 20
	// bytesPerFuel is no less than what a guest may copy for one unit.
	bytesPerFuel = 64
)

// ErrRefused means that a deferred write has failed.
var ErrRefused = errors.New("a deferred write was refused")

// Maps is wasm.Maps. It may also have the method Mirror() Source. Otherwise all is Opaque.
type Maps interface {
	abi.Maps
	Begin()
}

// Source describes the collections of a batch. Its methods must accept any group and index.
type Source interface {
	Groups() int
	// Kind returns false if there is no such collection.
	Kind(group, index int) (kind byte, ok bool)
	// Copy writes a whole collection like MapNext, unless it has over most entries or does not fit. It
	// returns the bytes and the length of a list, each of which may be -1.
	Copy(group, index, most int, out []byte) (n, length int)
	Prefetch() *Prefetch
}

// Prefetch connects a prefetch run with the real call of the same batch.
type Prefetch struct {
	Running bool // this is the prefetch run, to which unknown entries appear absent
	Lookups int  // of the real call, in maps: those that took a round trip and got no copy, and those prefetched
	wanted  []byte
}

// Each calls read for each entry that the prefetch run has missed.
func (p *Prefetch) Each(s Source, read func(group, index int, key []byte)) {
	for f := (worker.Fields{Rest: p.wanted}); f.More(); {
		group, index, key := f.Int32(), f.Int32(), f.AtMost(abi.MaxMapKey)
		if kind, _ := s.Kind(group, index); f.Err == nil && prefetches(kind) {
			read(group, index, key)
		}
	}
}

func prefetches(kind byte) bool { return kind == Map || kind == Broadcast }

// Server applies the requests of a Client, which it does not trust. It passes only such arguments
// to Maps as a guest could.
type Server struct {
	Work int64 // the least fuel that the call's requests have cost the guest

	maps   Maps
	source Source         // may be nil
	copied map[[2]int]int // by index and size limit: the first group that has not been tried
	eager  map[int]int    // by index of a map: the calls that will still start with its copies
	out    []byte
}

// Begin starts a call, and appends the argument of Client.Reset to m. maps may be nil. With direct,
// the client assumes nothing.
func (s *Server) Begin(m worker.Message, maps Maps, direct bool) worker.Message {
	s.maps, s.source, s.Work = maps, nil, 0
	if maps != nil {
		s.restart()
	}
	mirrored, ok := maps.(interface{ Mirror() Source })
	if !ok || direct {
		return m.Bool(false).Int(0).Bool(false)
	}
	s.source = mirrored.Mirror()
	prefetch, out := s.source.Prefetch(), s.buffer(smallBytes)
	m = m.Bool(prefetch.Running).Int(s.source.Groups())
	for group := range s.source.Groups() {
		kinds := out[:0]
		for kind, ok := s.source.Kind(group, 0); ok; kind, ok = s.source.Kind(group, len(kinds)) {
			kinds = append(kinds, kind)
		}
		m = m.Bytes(kinds)
	}
	for index, left := range s.eager {
		var copies int
		m, copies = s.copyGroups(m, Map, index, smallGet, 0, s.source.Groups())
		s.eager[index] = left - 1
		if left == 1 || 2*copies < s.source.Groups() {
			delete(s.eager, index)
		}
	}
	m = m.Bool(false)
	prefetch.Lookups = 0
	read := 0
	prefetch.Each(s.source, func(group, index int, key []byte) {
		if read > maxPrefetched {
			return
		}
		n := maps.MapGet(group, index, key, out)
		read += max(n, 0)
		if n >= abi.MapAbsent && n <= len(out) {
			m = m.Int(group, index).Bytes(key).Bytes(out[:max(n, 0)]).Bool(n >= 0)
			prefetch.Lookups++
		}
	})
	prefetch.wanted = prefetch.wanted[:0]
	return m
}

// Prefetched reports whether Begin has just read entries for the call.
func (s *Server) Prefetched() bool { return s.source != nil && s.source.Prefetch().Lookups > 0 }

// End frees a large buffer after a call.
func (s *Server) End() { s.out = worker.Reuse(s.out) }

func (s *Server) restart() {
	s.maps.Begin()
	clear(s.copied)
}

func (s *Server) buffer(size int) []byte {
	s.out = slices.Grow(s.out[:0], size)
	return s.out[:size]
}

// Apply reads what Client.Flush has appended. The error is ErrRefused or worker.ErrProtocol.
func (s *Server) Apply(from *worker.Fields) error {
	f, wanted := worker.Fields{Rest: from.AtMost(2 * flushBytes)}, from.AtMost(2*flushBytes)
	if s.source != nil && s.source.Prefetch().Running {
		p := s.source.Prefetch()
		p.wanted = append(p.wanted[:0], wanted...)
	}
	for f.More() {
		if s.write(f.Within(opSet, opBegin), &f) != 0 && f.Err == nil {
			return ErrRefused
		}
	}
	return errors.Join(from.Err, f.Err)
}

func (s *Server) write(op int, f *worker.Fields) int {
	group, message, index, key, value := f.Int32(), f.Int32(), f.Int32(), f.Bytes(), f.Bytes()
	s.Work += entryFuel
	switch {
	case f.Err != nil || s.maps == nil:
		return abi.MapUnknown
	case op == opSet:
		return s.maps.MapSet(group, message, index, key, value)
	case op == opDelete:
		return s.maps.MapDelete(group, message, index, key)
	}
	s.restart()
	return 0
}

// Respond carries out the request in f, and appends the response to m. The caller must check f.Err.
// memory is the size of the guest's.
func (s *Server) Respond(m worker.Message, f *worker.Fields, memory int) worker.Message {
	op := f.Within(opGet, opDelete)
	if op >= opSet {
		return m.Int(s.write(op, f))
	}
	group, index, size, key, behind := f.Int32(), f.Int32(), f.Within(0, min(memory, maxRead)), f.Bytes(), f.Bool()
	n, work, out := abi.MapUnknown, int64(0), s.buffer(size)
	switch {
	case f.Err != nil || s.maps == nil:
	case op == opGet:
		n = s.maps.MapGet(group, index, key, out)
	default:
		n, work = s.maps.MapNext(group, index, key, behind, out)
	}
	s.Work += entryFuel + work + int64(size/bytesPerFuel)
	if n < 0 || n > size {
		out = nil
	}
	m = m.Int(n, int(work)).Bytes(out[:min(max(n, 0), len(out))])
	if s.source == nil {
		return m.Bool(false)
	}
	return s.appendCopies(m, op, group, index&^abi.MapWhole).Bool(false)
}

// appendCopies appends a collection that the client has missed, and those of the following groups.
func (s *Server) appendCopies(m worker.Message, op, group, index int) worker.Message {
	kind, _ := s.source.Kind(group, index)
	most := smallScan
	if op == opGet && prefetches(kind) {
		most = smallGet
		s.source.Prefetch().Lookups++
	}
	next, end := s.copied[[2]int{index, most}], group+firstCopies
	if kind == Opaque || kind == Renewing || group < next {
		return m
	}
	if next > 0 && group < next+firstCopies {
		end = s.source.Groups()
	}
	if s.copied == nil {
		s.copied, s.eager = map[[2]int]int{}, map[int]int{}
	}
	s.copied[[2]int{index, most}] = end
	m, own := s.copyGroups(m, kind, index, most, group, group+1)
	m, others := s.copyGroups(m, kind, index, most, group+1, end)
	if most != smallGet || own == 0 {
		return m
	}
	s.source.Prefetch().Lookups-- // a prefetch run would cost more than the copies
	if kind == Map && end >= s.source.Groups() && 2*(own+others) > s.source.Groups() {
		s.eager[index] = eagerCalls
	}
	return m
}

// copyGroups appends what is known of a collection for the groups in [from, to), and returns the
// number of complete copies.
func (s *Server) copyGroups(m worker.Message, kind byte, index, most, from, to int) (_ worker.Message, copies int) {
	out := s.buffer(smallBytes)
	for group := from; group < to; group++ {
		if other, _ := s.source.Kind(group, index); other != kind {
			continue
		}
		n, length := s.source.Copy(group, index, most, out)
		if n >= 0 {
			copies++
		}
		if n >= 0 || length >= 0 {
			m = m.Bool(true).Int(group, index, length).Bool(n >= 0).Bytes(out[:max(n, 0)])
		}
	}
	return m, copies
}
