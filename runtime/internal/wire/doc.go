// Package wire defines the messages between the roles, their encoding and their transports.
//
// The JobManager, ResourceManager and TaskManagers never import each other. They exchange control
// messages, and tasks exchange data frames. A transport only moves bytes: Network in memory within
// one process, and Host over TCP between processes.
//
// Delivery is ordered per pair of endpoints and per channel between tasks, without duplicates. Data
// in flight is lost when a connection breaks, and never arrives after a new connection has started.
// A watching endpoint is notified in between, and a channel that has lost a frame carries no more.
// Every frame and every control message about a job names its attempt; the receiver drops and
// counts stale ones. An Inbox is unbounded: the protocol limits control traffic (one undecided
// epoch per job), and byte credits limit data.
//
// A frame between two tasks of one attempt, little-endian:
//
//	0 u8  version (1)     4 u16 from task      8 u64 attempt
//	1 u8  kind            6 u16 to task       16 payload
//	2 u16 0
//
// Payloads: FrameData has a sequence of functions.Message. FrameBarrier has u64 trigger, u32 job
// version to switch to (0 for none) and u8 1 if final. FrameCredit and FrameDemand have u32 bytes.
// FrameStamped has the payloads of FrameBarrier and FrameData.
//
// Tasks do their own credit-based flow control, on both transports. A sender has up to Window bytes
// per receiver, which returns credit as it makes room. So a Host never throttles frames or waits
// for a task; it only disconnects a peer that exceeds its credit. On a trunk (see FeatureTrunks),
// the receiving task checks the credit, and fails the attempt.
//
// # Between processes
//
// A Host has one connection to each other process. It starts with a handshake of envelopes:
//
//	0 "weirwire"    10 u16 minor                16 u32 length
//	8 u16 major     12 u8 step, 3 zero bytes    20 payload, then u32 CRC32C of all
//
// Packets follow, each with a message, a frame or a connection event, and its payload at offset 28:
//
//	0 u8  kind, 3 zero bytes     8 u64 sequence number      20 u32 CRC32C of the payload
//	4 u32 channel               16 u32 length of payload    24 u32 CRC32C of the header
//
// The initial sequence numbers derive from the handshake's nonces. A corrupt, truncated or
// out-of-sequence packet ends the connection with an error that names the fault.
package wire
