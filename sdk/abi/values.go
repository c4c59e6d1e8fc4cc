package abi

// FeatureValues is the ABI feature of the imports value_decode and value_encode, with which the
// host converts between a serialization format and typed values in guest memory.
// docs/typed-values.md specifies them.
const FeatureValues = "values"

// FormatJSON selects JSON, with the rules of Go's encoding/json.
const FormatJSON = 0

// Negative results of value_decode and value_encode.
const (
	ValueDeclined = -1 // the guest must convert this value itself
	ValueShort    = -2 // a pool is too small: refill the pools and call again
	ValueFull     = -3 // the output buffer is too small
)

// Kinds of the types in a layout. Addresses and lengths are 8 bytes wide.
const (
	ValueOpaque  = iota // converted by the guest, through a patch
	ValueBool           // 1 byte
	ValueInt            // 1, 2, 4 or 8 bytes
	ValueUint           // 1, 2, 4 or 8 bytes
	ValueFloat          // 4 or 8 bytes
	ValueString         // address, length
	ValueBytes          // address, length, capacity
	ValueSlice          // address, length, capacity
	ValueArray          // elements in place
	ValuePointer        // address, or 0
	ValueStruct         // fields in place
	ValueMap            // address, or 0; built and read by the guest, through a patch
	ValueTime           // Go's time.Time
)

// Flags of a struct field in a layout.
const (
	FieldQuoted   = 1 << iota // a number or boolean inside a string
	FieldIndirect             // the omit test applies to the 8 bytes that the field points to
	FieldZeroTime             // the field is omitted if it is the zero time
)

// Pools that every layout has.
const (
	PoolBytes   = 0 // contents of strings and byte slices
	PoolPatches = 1
)

// Sizes in bytes, and limits of a layout.
const (
	LayoutHeader    = 24
	PoolSize        = 24
	PatchSize       = 40
	MaxLayoutTypes  = 4096
	MaxStructFields = 256
)
