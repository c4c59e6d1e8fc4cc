package abi

// FeatureHTTP is the feature of a module that declares named handlers, services or settings.
const FeatureHTTP = "http"

// Ops for HTTP responses and service calls. Their extensions hold the HTTP headers.
const (
	Respond  OpKind = 18 // like Reply, with HeaderStatus
	Hold     OpKind = 19 // instead of Reply: the request waits for the token in Topic
	Complete OpKind = 20 // like Respond, for the requests that wait for the token in Topic
	Request  OpKind = 21 // calls the service Target: Type is the method, Key the path, Topic the handler
)

// Pseudo-headers carry Weir's own data among a message's or an op's headers, as in HTTP/2. Unlike
// other extensions, they survive in a dead letter. They have no meaning on input records.
const (
	HeaderHandler = ":handler" // the named handler that receives the message
	HeaderQuery   = ":query"   // a request's query string, without the "?"
	HeaderStatus  = ":status"  // a response's status in decimal
	HeaderError   = ":error"   // why Weir gave up on a service call
	HeaderTag     = ":tag"     // copied from a service call to its response
)

// Access levels of a named handler.
const (
	AccessWrite    = "write"    // POST requests and messages
	AccessRead     = "read"     // requests only; it has no effect but its response
	AccessInternal = "internal" // messages and service responses only
)

// ConfigMap is the index under which map_get reads the job's settings.
const ConfigMap = 0xFFFF

// CodeTerminal is the first of 100 failure codes that are never retried. They stand for the HTTP
// statuses 400 to 499.
const CodeTerminal = 100

// TerminalStatus returns the HTTP status for a failure code, or 0 if the failure is retried.
func TerminalStatus(code uint16) int {
	switch {
	case code == CodeValue:
		return 400
	case code >= CodeTerminal && code < CodeTerminal+100:
		return 400 + int(code-CodeTerminal)
	}
	return 0
}

// PseudoHeader returns a pseudo-header's value, or nil if it is absent. It ignores the headers of an
// input record, so that a Kafka producer cannot forge a service response.
func PseudoHeader(ext []byte, name string) (value []byte) {
	for {
		tag, v, rest, ok := NextExt(ext)
		switch {
		case !ok:
			return value
		case tag == TagCoordinates:
			return nil
		case tag == TagHeader && value == nil:
			if key, v, ok := SplitHeader(v); ok && string(key) == name {
				value = v
			}
		}
		ext = rest
	}
}
