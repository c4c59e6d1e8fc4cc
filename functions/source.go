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
}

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
	ColumnBoolean = "boolean"
)

// FileSource is the input of a file ingress (kind weir.v1/file).
type FileSource struct {
	Path     string `json:"path"`               // a file, or a pattern of filepath.Match
	Encoding string `json:"encoding,omitempty"` // of files without a byte order mark

	Delimiter string            `json:"delimiter,omitempty"` // CSV; default: detected
	Decimal   string            `json:"decimal,omitempty"`   // CSV decimal separator
	Columns   map[string]string `json:"columns,omitempty"`   // required CSV columns and their types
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

// Webhook is an HTTP endpoint that passes events to a function (kind weir.v1/webhook).
type Webhook struct {
	ID     string   `json:"id"`
	Target TypeName `json:"target"`
	// Secret refers to one or more Standard Webhooks secrets, separated by white space.
	Secret string `json:"secret,omitempty"`
	// Unsigned accepts requests without a signature.
	Unsigned bool `json:"unsigned,omitempty"`
	Decoding
}

// Kafka reports whether the ingress reads from Kafka. Other ingresses use their Cluster only for
// dead letters.
func (in *Ingress) Kafka() bool { return in.File == nil && in.Redis == nil }
