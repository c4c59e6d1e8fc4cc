package abi

// FeatureValues is the ABI feature of the imports value_decode and value_encode, with which the
// host converts between a serialization format and typed values in guest memory.
// docs/internals/host-json.md specifies them.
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

// FormatGoJSON is FormatJSON for a layout whose extension the host must understand.
const FormatGoJSON = 1

// Kinds that need FormatGoJSON.
const (
	ValueAny    = ValueTime + 1 + iota // Go's empty interface
	ValueGoMap                         // a map of Go 1.26 or 1.27, which the host builds and reads in place
	ValueRaw                           // json.RawMessage
	ValueNumber                        // json.Number
)

// LayoutState is the flag of a layout whose values are repeatedly decoded, changed and encoded.
const LayoutState = 1

// LayoutPlainReplacement is the flag of a layout in which invalid UTF-8 is encoded as U+FFFD
// itself, as Go 1.27 does, and not as its escape sequence.
const LayoutPlainReplacement = 2

// Flags of a type in a layout's extension.
const (
	TypeUnmarshalJSON  = 1 << iota // decoded by a patch with its text
	TypeUnmarshalText              // decoded by a patch with the content of a string
	TypeMarshal                    // encoded by a patch
	TypeMarshalPointer             // encoded by a patch if it is addressable
	TypePointerShaped              // an interface holds the value itself, not its address
	TypeQuotedKeys                 // the keys of a ValueMap are decoded as their JSON text
)

// Flags of a struct field that need FormatGoJSON.
const (
	FieldAskZero    = FieldZeroTime << (1 + iota) // encoded by a patch, which may omit the field
	FieldEncodeOnly                               // input that has the field is declined
)

// Offsets in the runtime block, which describes the guest's Go runtime.
const (
	RuntimeSeed    = 0  // for new maps
	RuntimeHashKey = 8  // 3 words
	RuntimeLocal   = 32 // address of the variable time.Local
	RuntimeZones   = 40 // addresses of time zones, or 0, for offsets from -MaxZone to MaxZone steps
)

// The zones of the runtime block.
const (
	ZoneStep = 15 * 60 // seconds
	MaxZone  = 14 * 4
)

// ValueSplice, as the entries of value_encode, inserts the parts that the guest has encoded.
const ValueSplice = -1

// Forms of a part for ValueSplice. The form replaces the low byte of a patch's flags.
const (
	PartVerbatim = iota
	PartJSON     // to be validated and compacted
	PartText     // to be quoted
	PartOmitted  // the field's name is removed
)

// PatchLabelShift locates, in the flags of a patch for FieldAskZero, the length of `"name":`.
const PatchLabelShift = 8
