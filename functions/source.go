package functions

// The formats of record values.
const (
	FormatJSON        = "json"
	FormatText        = "text"
	FormatCSV         = "csv" // files only
	FormatAvro        = "avro"
	FormatProtobuf    = "protobuf"
	FormatCloudEvents = "cloudevents"
	FormatDebezium    = "debezium"
)

// Decoding says how a record becomes a message. The zero value leaves records unchanged. Key,
// Filter and EventTime are CEL expressions over value, key and headers.
type Decoding struct {
	Format    string `json:"format,omitempty"`
	KeyFormat string `json:"keyFormat,omitempty"`
	Key       string `json:"key,omitempty"`
	Filter    string `json:"filter,omitempty"`
	EventTime string `json:"eventTime,omitempty"`
	// EventTimeUnit is the unit of a numeric EventTime: "s", "ms", "us" or "ns". The default is
	// milliseconds, with a warning if a number looks like seconds.
	EventTimeUnit string `json:"eventTimeUnit,omitempty"`

	ReaderSchema  string `json:"readerSchema,omitempty"`  // text of the schema to convert records to
	ReaderSubject string `json:"readerSubject,omitempty"` // subject that has the reader schema
	LogicalTypes  string `json:"logicalTypes,omitempty"`  // of Debezium; default: raw
	RecordNames   string `json:"recordNames,omitempty"`   // of Avro and Protobuf; default: headers

	Compatibility string `json:"compatibility,omitempty"` // a release whose results are kept
}

// The values of Decoding.RecordNames.
const (
	RecordNamesHeaders = "headers"
	RecordNamesInline  = "inline"
)

// The values of Decoding.LogicalTypes.
const (
	LogicalTypesRaw     = "raw"
	LogicalTypesConvert = "convert"
)

// Encoding says how an egress converts the JSON values that functions write. The zero value leaves
// them unchanged.
type Encoding struct {
	Format   string    `json:"format,omitempty"`
	Registry *Registry `json:"schemaRegistry,omitempty"`
	Subject  string    `json:"subject,omitempty"` // default: "<topic>-value"
	Schema   string    `json:"schema,omitempty"`  // text to register; default: the latest version
	Message  string    `json:"message,omitempty"` // Protobuf message; default: the schema's first

	CloudEvents CloudEvents `json:"cloudEvents,omitzero"`

	Compatibility string `json:"compatibility,omitempty"` // a release whose Avro encoding is kept
}

// The content modes of CloudEvents.
const (
	CloudEventsBinary     = "binary"
	CloudEventsStructured = "structured"
)

// CloudEvents configures an egress of that format. A record's ce_ headers override Type and Source.
type CloudEvents struct {
	Mode   string `json:"mode,omitempty"` // default: binary
	Type   string `json:"type,omitempty"`
	Source string `json:"source,omitempty"` // default: "/weir/<namespace>/<job>"
}

// Registry is a server with the Confluent Schema Registry API. Credentials may be references.
type Registry struct {
	URL      string `json:"url"`
	Username string `json:"username,omitempty"`
	Password string `json:"password,omitempty"`
	TLS      *TLS   `json:"tls,omitempty"`
}

// Kafka reports whether the ingress reads from Kafka. Other ingresses use their Cluster only for
// dead letters.
func (in *Ingress) Kafka() bool { return in.File == nil && in.Redis == nil && in.Settings == nil }
