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
	// milliseconds, except that a number which looks like seconds is an error.
	EventTimeUnit string `json:"eventTimeUnit,omitempty"`

	ReaderSchema  string `json:"readerSchema,omitempty"`  // text of the schema to convert records to
	ReaderSubject string `json:"readerSubject,omitempty"` // subject that has the reader schema
	LogicalTypes  string `json:"logicalTypes,omitempty"`  // of Debezium; default: raw
	RecordNames   string `json:"recordNames,omitempty"`   // of Avro and Protobuf; default: headers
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

// The types of CSV columns.
const (
	ColumnString  = "string"
	ColumnNumber  = "number"
	ColumnInteger = "integer"
	ColumnBoolean = "boolean"
)

// FileSource is the input of a file ingress (kind weir.v1/file).
type FileSource struct {
	Path     string `json:"path"`               // a file, or a pattern of filepath.Match
	Encoding string `json:"encoding,omitempty"` // of files without a byte order mark

	Delimiter string            `json:"delimiter,omitempty"` // CSV; default: detected
	Decimal   string            `json:"decimal,omitempty"`   // CSV decimal separator
	Columns   map[string]string `json:"columns,omitempty"`   // required CSV columns and their types
	// ColumnNames names the columns of CSV files that have no header.
	ColumnNames []string `json:"columnNames,omitempty"`
	// Untrimmed keeps the spaces around CSV cells, and the carriage returns in quoted ones.
	Untrimmed bool `json:"untrimmed,omitempty"`
}

// RedisSource is the server of a Redis Streams ingress (kind weir.v1/redis-streams).
type RedisSource struct {
	Address  string `json:"address"`
	Database int    `json:"database,omitempty"`
	Username string `json:"username,omitempty"`
	Password string `json:"password,omitempty"`
	TLS      *TLS   `json:"tls,omitempty"`
	// ValueField names the field that holds the value; the other fields become headers. By default
	// the value is a JSON object of all fields.
	ValueField string `json:"valueField,omitempty"`
}

// The signature schemes of webhooks.
const (
	SignatureStandard = "standard" // Standard Webhooks, in webhook-* or svix-* headers
	SignatureSvix     = "svix"     // the same as SignatureStandard
	SignatureGitHub   = "github"
	SignatureStripe   = "stripe"
)

// Webhook is an HTTP endpoint that passes events to a function (kind weir.v1/webhook).
type Webhook struct {
	ID     string   `json:"id"`
	Target TypeName `json:"target"`
	// Secret refers to one or more secrets, each on its own line.
	Secret string `json:"secret,omitempty"`
	// Signature is the sender's signature scheme. The default is SignatureStandard.
	Signature string `json:"signature,omitempty"`
	// Unsigned accepts requests without a signature.
	Unsigned bool `json:"unsigned,omitempty"`
	Decoding
}

// Kafka reports whether the ingress reads from Kafka. Other ingresses use their Cluster only for
// dead letters.
func (in *Ingress) Kafka() bool { return in.File == nil && in.Redis == nil }
