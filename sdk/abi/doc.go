// Package abi defines the binary interface between the Weir host and a WASM guest: how a batch of
// messages enters a module, and how their effects are returned. It is for SDK authors.
//
// The host encodes a [Batch] and decodes a [Result]. The guest uses a [Reader] and a [Writer], or a
// [Pass], which combines them. Decoders accept untrusted input without panicking, reading out of
// bounds or looping. They return views: slices of the input that are valid as long as it is. The
// package imports only the standard library.
//
// # Calls
//
// A guest exports:
//
//	memory
//	_initialize()                 optional: runs once, before anything else
//	weir_abi() i32                the ABI version: 1
//	weir_describe() i64           pointer<<32 | length of a JSON document, functions.Description
//	weir_in(cap i32) i32          pointer to an input buffer of at least cap bytes, aligned to 8, valid until the next weir_in
//	weir_out(cap i32) i32         the same for the output buffer
//	weir_batch(length i32) i32    runs the batch of length bytes in the input buffer:
//	                              > 0   bytes of the result in the output buffer
//	                              -1    the output buffer is too small: the host enlarges it and replays the batch
//	                              < -1  GuestVersion, GuestBatch, GuestFunction or GuestRefused
//
// and may import from module "weir":
//
//	yield()                                    a safepoint; the host's rewriter adds it
//	log(level i32, pointer i32, length i32)    one line of UTF-8 text; levels are LogDebug to LogError
//	map_get(group i32, map i32, key i32, length i32, out i32, capacity i32) i32
//	map_set(group i32, message i32, map i32, key i32, length i32, value i32, length i32) i32
//	map_set_all(sets i32, length i32) i32
//	map_delete(group i32, message i32, map i32, key i32, length i32) i32
//	map_next(group i32, map i32, from i32, length i32, behind i32, out i32, capacity i32) i32
//
// The map functions implement [Maps]. States of type map[string]TYPE, map[int64]TYPE and list[TYPE]
// are accessed through them and are not included in the batch. group is an index into the batch,
// message an index into the group, and map an index into the function's states of this kind, in
// description order. A map[int64] key is 8 bytes, big-endian, with the top bit flipped so that byte
// order equals numeric order. broadcast[string]TYPE and broadcast[int64]TYPE are maps shared by all
// functions; writes to them become visible asynchronously.
//
// A list's keys are zero-based indices, encoded like map[int64] keys. With an empty key, map_get
// returns the list's length as an int64, map_set appends an entry, and map_delete removes the first
// entry. Entries cannot be set or deleted by index. operator[TYPE] is a list shared by the keys of
// a key group.
//
// If a map or list expires after "write", each entry expires separately, counted from when it was
// set. Map entries can also expire after "use": a map_set, or a map_get that finds the entry, in a
// message that succeeds. Such a map_get may rewrite the entry and can therefore return MapFull.
// map_next does not count as a use, so a guest calls map_get for the entries that it consumes.
// Lists cannot expire after "use", and shared states cannot expire.
//
// States of type sum[int64], min[int64] and max[int64] use the same calls with an empty key.
// map_set passes an int64, which the host combines with the current value.
//
// map_set_all applies several writes in order. It stops at the first rejected write and returns its
// error code, or 0. If the input is corrupt or exceeds 4 KiB, it applies nothing and returns
// MapUnknown.
//
//	set, 8 bytes
//	 0 u16 group   2 u16 message   4 u16 map   6 u8 key length   7 u8 value length
//	 8 key | value, each padded to a multiple of 8 with any bytes
//
// Writes must be made in group order. Reads see the writes that have reached the host. If the host
// rejects a buffered write after its message has ended, the guest returns GuestRefused. The host
// then runs the batch's messages one at a time, as after any failed batch.
//
// A guest must not rely on data from earlier batches: the host may replay a batch or replace the
// instance at any time.
//
// # Batch
//
// All numbers are little-endian. Blocks are aligned to 8 bytes and padded with zeros. A block
// length includes the padding; the length of a part within a block does not.
//
//	batch header, 32 bytes
//	 0 u16 version, 1        8 i64 now, unix ms             24 u32 length of the whole batch
//	 2 u16 flags, 0         16 u64 seed of random numbers   28 u32 extensions length
//	 4 u32 groups
//	 32 extensions | group ...
//
//	group header, 24 bytes: one address, its prefetched states, and its messages in order
//	 0 u32 length of the block, messages included    12 u32 messages
//	 4 u16 function: index in the description        16 u32 extensions length
//	 6 u16 states                                    20 u32 0
//	 8 u32 key length
//	 24 key | extensions | state ... | message ...   (key and extensions padded)
//
//	state, 8 bytes: one per value state of the function, in description order
//	 0 u32 value length, 0 when absent    4 u32 1 present, 0 absent
//	 8 value, padded
//
//	message, 40 bytes; kind 5 (migrate) is sent only to functions whose description has "moves"
//	 0 u32 length of the block      24 u32 value length
//	 4 u8  kind   5 u8 0            28 u16 sender type length   30 u16 0
//	 6 u16 type length              32 u32 sender key length
//	 8 i64 event time, unix ms      36 u32 extensions length
//	16 u64 id                       40 value | type | sender type | sender key | extensions, padded
//
// A message ID is a per-task counter that restarts at zero in each attempt. It is not unique within
// a job.
//
// # Result
//
// A result has one entry for each group of the batch, in order. The done field counts the messages
// that succeeded. A failure belongs to the next message, which has no effects; later messages of
// the group were not run.
//
//	result header, 16 bytes
//	 0 u16 version, 1   2 u16 flags, 0   4 u32 groups   8 u32 length of the whole result   12 u32 extensions length
//	 16 extensions | group ...
//
//	group result, 32 bytes
//	 0 u32 length of the block               16 u32 length of all ops
//	 4 u32 done                              20 u32 failure text length
//	 8 u16 failure code, 0 when none failed  24 u32 extensions length
//	10 u16 state writes                      28 u32 0
//	12 u32 ops
//	 32 op ... | failure text | extensions | state write ...   (text and extensions padded)
//
//	state write, 8 bytes: the value after the last done message; indices increase; other states are unchanged
//	 0 u16 index of the state   2 u8 0 set, 1 delete   3 u8 0   4 u32 value length
//	 8 value, padded
//
//	op, 40 bytes: in order of emission, so the message index never decreases
//	 0 u32 length of the block                    20 u16 topic length
//	 4 u8 kind: 1 send, 2 egress, 3 reply,        22 u16 type length
//	      4 later, 5 cancel                       24 u32 extensions length
//	 5 u8 flags: 1 no key, 2 no value             28 u32 0
//	 6 u16 target length                          32 i64 delay in ms, 0 unless kind is 4
//	 8 u32 message: index in the group, < done    40 target | key | value | topic | type | extensions, padded
//	12 u32 key length
//	16 u32 value length
//
// A target is "namespace/name" of a function for a send, the id for an egress, empty for a reply. A message has at most one
// reply.
//
// Later is a send delayed by 1 ms to 10 years. Its topic field may hold a token of 1 to 255 bytes;
// it then replaces any pending message that the invoked address sent with that token. Cancel has
// only a token, and removes that message if it exists. A host rejects a result with an unknown op
// kind.
//
// # Extensions
//
// An extension is u8 tag, u8 0, u16 0, u32 length, value. There is no padding between extensions,
// and readers skip unknown tags. Messages and ops carry TagType, TagHeader, TagCoordinates,
// TagTombstone and TagTimestamp. Batch and group extensions are reserved for watermarks.
//
// # State values
//
// The host stores bytes, and the description names their type. int64 is 8 bytes, little-endian
// two's complement; string is UTF-8; bytes is raw; json is JSON text. Any other name refers to a
// codec in the guest.
//
// # Versions
//
// A guest returns GuestVersion for a batch of another version. testdata/vectors has valid and
// corrupt batches and results for testing other SDKs. internal/tools/bench/guest/c/count.c is a
// complete guest without an SDK.
package abi
