// Package wire is what the roles say to one another, and how it gets there.
//
// JobManager, ResourceManager and TaskManagers never import one another: they exchange control messages, and tasks
// exchange data frames. Both are bytes, so that a transport only moves bytes. This package hides the encoding and the
// transports: Network is memory, within one process; Host is TCP, between processes.
//
// Invariants: order is kept per pair of endpoints and per channel of tasks, and nothing is duplicated. What is on its way when
// a connection breaks is lost, and nothing of it arrives once another connection has begun: an endpoint that watches is told
// in between, and a channel that has lost a frame never carries another one. Every control message about a job and every
// frame carries the attempt that it belongs to; the receiver drops and counts what is stale. An Inbox has no limit of its
// own: control traffic is bounded by the protocol (one undecided epoch per job), data by byte credits.
//
// A frame between two tasks of one attempt, little-endian:
//
//	0 u8  version (1)     4 u16 from task      8 u64 attempt
//	1 u8  kind            6 u16 to task       16 payload
//	2 u16 0
//
// Payloads: FrameData a run of functions.Message; FrameBarrier u64 trigger, u32 job version to switch to (0: none), u8 1
// when it is the last; FrameCredit and FrameDemand u32 bytes; FrameStamped the payloads of FrameBarrier and FrameData.
//
// Credits are the tasks' own, in memory as over TCP: each has up to Window bytes for every other, and gets them back as that one
// has room. So a Host never holds frames back, and its reader never waits for a task; it only ends the connection of a peer
// that sends more than it has credit for. On a trunk (see FeatureTrunks), the receiving task checks that, and fails the attempt.
//
// # Between processes
//
// A Host has one connection with every other process. It begins with a handshake, whose parts are
//
//	0 "weirwire"    8 u16 major  10 u16 minor  12 u8 step, 3 zero bytes  16 u32 length  20 payload  u32 CRC32C of all
//
// and goes on with packets, each a message, a frame, or about the connection itself:
//
//	0 u8  kind, 3 zero bytes     8 u64 sequence number      20 u32 CRC32C of the payload
//	4 u32 channel               16 u32 length of payload    24 u32 CRC32C of the header   28 payload
//
// Sequence numbers begin where the handshake's nonces say. Whatever is not the next packet, whole and unchanged, ends the
// connection with an error that says what it was.
package wire
