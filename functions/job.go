package functions

import (
	"cmp"
	"time"
)

// Delivery is the guarantee of an egress.
type Delivery string

const (
	ExactlyOnce Delivery = "exactly-once"
	AtLeastOnce Delivery = "at-least-once"
	AtMostOnce  Delivery = "at-most-once"
)

// Job is what a user deploys: module.yaml parsed and checked, or made from the description of a lone module.
// ParseJob fills every default, so that a zero field means zero.
type Job struct {
	Name        string      `json:"name"`
	Namespace   string      `json:"namespace"`             // the tenant; "default"
	Parallelism int         `json:"parallelism,omitempty"` // 0: as the job has, and DefaultParallelism for a new one
	KeyGroups   int         `json:"keyGroups"`             // fixed when the job is created
	State       State       `json:"state,omitzero"`
	Checkpoints Checkpoints `json:"checkpoints"`
	Delivery    Delivery    `json:"delivery"` // of egresses that do not say; exactly-once
	Restart     Restart     `json:"restart"`
	Placement   Placement   `json:"placement,omitzero"` // of its tasks, in a cluster
	Modules     []Module    `json:"modules"`
	Ingresses   []Ingress   `json:"ingresses"`
	Schedules   []Schedule  `json:"schedules,omitempty"`
	Webhooks    []Webhook   `json:"webhooks,omitempty"`
	Egresses    []Egress    `json:"egresses"`
	// KafkaPrefix starts the topics, groups and transactional IDs that Weir names for this job.
	// It is fixed when the job is created.
	KafkaPrefix string `json:"kafkaPrefix,omitempty"`
	// Compatibility is the release whose rules the job runs under, and the default for the setting
	// of that name in its parts. If it is empty, a deployment keeps the rules that the job has.
	Compatibility string `json:"compatibility,omitempty"`
	// AcceptLoss names losses of stored data that do not refuse the deployment that adds them here.
	AcceptLoss []string `json:"acceptLoss,omitempty"`
	// OmitRequests lists the functions and handlers whose requests RestorePoints.KeepInput does not
	// keep. It is not a field of that type, which must stay comparable.
	OmitRequests []string `json:"omitRequests,omitempty"`
	// Autoscale, if set, makes Parallelism only the initial value.
	Autoscale *Autoscale `json:"autoscale,omitempty"`
	// Standby is the number of copies of each task's state that other TaskManagers keep current.
	Standby int `json:"standby,omitempty"`
	// After lists bounded jobs that must finish before this job first starts.
	After []string `json:"after,omitempty"`
	// InputsAfter maps the ID of an ingress, schedule or webhook to the ingresses whose initial data
	// must be processed before it starts.
	InputsAfter map[string][]string `json:"inputsAfter,omitempty"`
	// StoreDeadLetters keeps the dead letters of a job with only file and Redis ingresses out of
	// Kafka. The JobManager sets it if the job cannot use its default dead-letter topic.
	StoreDeadLetters bool `json:"storeDeadLetters,omitempty"`

	Services []Service         `json:"services,omitempty"`
	HTTP     HTTPSettings      `json:"http,omitzero"`
	Config   map[string]string `json:"config,omitempty"`  // settings that functions read
	Secrets  map[string]string `json:"secrets,omitempty"` // more settings, as unresolved references

	Workflows     Workflows     `json:"workflows,omitzero"`
	RestorePoints RestorePoints `json:"restorePoints,omitzero"`
	History       History       `json:"history,omitzero"`

	Playground Playground `json:"-"` // for weir dev

	Warnings []Problem `json:"-"` // what ParseJob took, but its author should know
	source   *source   // of a parsed job: the places of its parts
}

// Where the state of a job may live.
const (
	MemoryState = "memory" // of jobs that name nothing
	DiskState   = "disk"   // larger than memory
	RedisState  = "redis"
)

var stateBackends = []string{MemoryState, DiskState, RedisState}

// State says where the state of functions lives while the job runs. An empty field stands for its default: jobs that are stored may be
// of a release without it.
type State struct {
	Backend string `json:"backend,omitempty"` // MemoryState or RedisState
}

// Kind is the backend of the job.
func (s *State) Kind() string { return cmp.Or(s.Backend, MemoryState) }

// MaxRetain bounds how many checkpoints a job keeps: each clean-up looks at all of them.
const MaxRetain = 1000

// Checkpoints says when epochs are cut and how many are kept.
type Checkpoints struct {
	Interval time.Duration `json:"interval"` // 0 is auto
	Retain   int           `json:"retain"`   // manifests kept; 3
	// RetainFor keeps those that are younger too, up to MaxRetain of them. 0: none.
	RetainFor time.Duration `json:"retainFor,omitempty"`
	// AlignedTimeout is how long a checkpoint waits for messages in flight to be processed before it
	// stores them instead. If it is 0, checkpoints are unaligned.
	AlignedTimeout time.Duration `json:"alignedTimeout,omitempty"`
	// LowLatency commits output and fetches input at once at any rate, which costs more CPU. Before
	// compatibility 0.7.0, every job does.
	LowLatency bool `json:"lowLatency,omitempty"`
}

// Restart is the restart strategy (Flink's names): "exponential-delay" (default), "fixed-delay", "failure-rate", "none".
type Restart struct {
	Strategy   string        `json:"strategy"`
	Delay      time.Duration `json:"delay"`      // first delay (exponential), or the delay; 100ms
	MaxDelay   time.Duration `json:"maxDelay"`   // exponential; 1m
	Multiplier float64       `json:"multiplier"` // exponential; 1.5
	Jitter     float64       `json:"jitter"`     // exponential; 0.1
	ResetAfter time.Duration `json:"resetAfter"` // exponential: stable time that forgets failures; 1h
	Attempts   int           `json:"attempts"`   // fixed-delay and exponential: failures in a row before the job fails; 0 is no limit
	Failures   int           `json:"failures"`   // failure-rate: failures within Interval before the job fails; 1
	Interval   time.Duration `json:"interval"`   // failure-rate; 1m
}

// Module is one WASM module of a job. Functions come from its own description.
type Module struct {
	File        string           `json:"file"`             // as written in module.yaml, relative to it; or an oci:// reference
	Build       string           `json:"build,omitempty"`  // command that makes File; empty: go build when main.go stands beside it
	Digest      string           `json:"digest,omitempty"` // sha256:hex of the module as uploaded
	Memory      int64            `json:"memory"`           // bytes per instance; 64 MiB
	Time        time.Duration    `json:"time"`             // per invocation, counted as fuel; 50ms
	Retry       Retry            `json:"retry"`
	DeadLetter  string           `json:"deadLetter"` // topic; "<job>-dead-letters"
	Description *Description     `json:"description,omitempty"`
	Overrides   map[string]Retry `json:"overrides,omitempty"` // retry policy per function type
	// Endpoints makes this a module of remote functions, whose File is "namespace/*".
	Endpoints []Endpoint `json:"endpoints,omitempty"`
	// Registry is used only by the deployment that pulls an oci:// File.
	Registry *ModuleRegistry `json:"registry,omitempty"`
}

// Retry is what happens to an invocation that failed, before its message goes to the dead-letter topic.
type Retry struct {
	Attempts   int           `json:"attempts"`   // invocations in all; 3
	Backoff    time.Duration `json:"backoff"`    // before the second; 100ms, doubled each time
	MaxBackoff time.Duration `json:"maxBackoff"` // 10s
}

// Ingress is a replayable input. It reads Kafka unless File, Redis or Settings is set.
type Ingress struct {
	ID      string         `json:"id"`
	Cluster Cluster        `json:"cluster"`
	Group   string         `json:"group"` // consumer group to which offsets are committed, for lag tools; never read back
	Topics  []IngressTopic `json:"topics"`
	Start   Start          `json:"start"`
	Bounded *Bound         `json:"bounded,omitempty"` // nil: it has no end
	Invalid Invalid        `json:"invalid"`
	// ExplicitID is set if the user chose an ID that equals the name of the only topic.
	ExplicitID bool `json:"explicitId,omitempty"`
	// AwaitTopics lets the job deploy before its topics exist, as a StateFun job can.
	AwaitTopics bool `json:"awaitTopics,omitempty"`
	// KeepOffsetsOf and IgnoreOffsetsOf name ingresses that have read this one's input before. It
	// continues where the former stopped, and disregards what the latter have read.
	KeepOffsetsOf   []string `json:"keepOffsetsOf,omitempty"`
	IgnoreOffsetsOf []string `json:"ignoreOffsetsOf,omitempty"`

	File     *FileSource        `json:"file,omitempty"`
	Redis    *RedisSource       `json:"redis,omitempty"`
	Settings *ConnectorSettings `json:"connector,omitempty"` // of a registered kind
	Registry *Registry          `json:"schemaRegistry,omitempty"`

	Watermark Watermark `json:"watermark,omitzero"`
}

// DerivedID reports whether the ID was taken from the topic name, as FromDescription does.
func (in *Ingress) DerivedID() bool {
	return !in.ExplicitID && len(in.Topics) == 1 && in.ID == in.Topics[0].Topic
}

// IngressTopic routes the records of a topic, or of all topics that match Pattern, to its targets.
type IngressTopic struct {
	Topic     string     `json:"topic,omitempty"`
	Pattern   string     `json:"pattern,omitempty"` // RE2, anchored at both ends; instead of Topic
	ValueType string     `json:"valueType"`
	Targets   []TypeName `json:"targets"`
	KeyHeader string     `json:"keyHeader,omitempty"` // the key comes from this header, not from the record key
	Create    int        `json:"create,omitempty"`    // partitions: create the topic when it does not exist; 0 does not
	Decoding

	Steps        []TypeName `json:"steps,omitempty"` // run in order, before Targets
	Distribution string     `json:"distribution,omitempty"`
	// Handlers maps a target to the named handler that receives its records, if any.
	Handlers map[string]string `json:"handlers,omitempty"`
}

// Start is where an ingress begins when no checkpoint says so.
type Start struct {
	Type    string           `json:"type"`              // earliest (default), latest, timestamp, group-offsets, specific-offsets
	Time    time.Time        `json:"time,omitzero"`     // timestamp
	Offsets map[string]int64 `json:"offsets,omitempty"` // specific-offsets: "topic/partition"
	Reset   string           `json:"reset,omitempty"`   // group-offsets without a committed offset: earliest (default) or latest
}

// Bound is where an ingress ends. It is found once, when the ingress begins, and is part of every checkpoint from then on.
type Bound struct {
	Type string    `json:"type"`          // latest: at the end that a partition has when it is first looked at; timestamp
	Time time.Time `json:"time,omitzero"` // timestamp: at the first record of this time or later
}

// InvalidPolicy says what happens to a record that cannot become a message.
type InvalidPolicy string

const (
	InvalidDeadLetter InvalidPolicy = "dead-letter" // the default: nothing is lost
	InvalidSkip       InvalidPolicy = "skip"        // counted and dropped
	InvalidFail       InvalidPolicy = "fail"        // the job fails
)

// Invalid holds the policy per kind of bad record, and where dead letters go.
type Invalid struct {
	NoKey      InvalidPolicy `json:"noKey"`
	Tombstone  InvalidPolicy `json:"tombstone"` // a record without value; "deliver" hands it on as empty
	Oversize   InvalidPolicy `json:"oversize"`
	DeadLetter string        `json:"deadLetter"` // topic; "<job>-dead-letters"
	MaxBytes   int           `json:"maxBytes"`   // key, value and headers of one record; 1 MiB
	// Malformed applies if a format or an expression fails. Empty means InvalidDeadLetter.
	Malformed InvalidPolicy `json:"malformed,omitempty"`
}

// InvalidDeliver hands a tombstone on to the function as an empty value.
const InvalidDeliver InvalidPolicy = "deliver"

// Egress is an output. It writes to Kafka unless Cluster.Settings is set, in which case the fields
// after Topics are unused.
type Egress struct {
	ID          string        `json:"id"` // as functions name it: "counts" or "ads/charges"
	Cluster     Cluster       `json:"cluster"`
	Delivery    Delivery      `json:"delivery"`
	Topic       string        `json:"topic"`  // default topic
	Topics      []string      `json:"topics"` // every topic that functions may choose; holds Topic
	Create      int           `json:"create,omitempty"`
	Compression string        `json:"compression"` // none, gzip, snappy, lz4, zstd; lz4
	TxnTimeout  time.Duration `json:"transactionTimeout"`
	// AnyTopic lets functions write to any existing topic except Weir's own. It is set if
	// module.yaml has neither topic nor topics.
	AnyTopic bool `json:"anyTopic,omitempty"`
	Encoding
}

// Description is what a module says of itself (the JSON document that weir_describe returns).
type Description struct {
	ABI       int            `json:"abi"`
	SDK       string         `json:"sdk,omitempty"`
	Functions []FunctionSpec `json:"functions"`
	Ingresses []string       `json:"ingresses,omitempty"` // topics, each with targets in FunctionSpec.Ingress
	Egresses  []string       `json:"egresses,omitempty"`
	Services  []string       `json:"services,omitempty"`
	Config    []ConfigSpec   `json:"config,omitempty"`
	Features  []string       `json:"features,omitempty"` // optional parts of the ABI that the module requires
	Notes     []string       `json:"notes,omitempty"`    // advice from the SDK, which weir build prints

	ChecksState bool `json:"checksState,omitempty"` // the module accepts abi.KindCheck
	// EchoesChecks is set if the module also checks messages, and replies with what it has decoded.
	EchoesChecks bool `json:"echoesChecks,omitempty"`
	// ReportsReads is set if the module's workflows report how they decode values; see abi.FlagReport.
	ReportsReads bool `json:"reportsReads,omitempty"`

	// ChecksGo is set if the SDK uses the host's JSON conversion only with Go releases that it knows.
	ChecksGo bool `json:"checksGo,omitempty"`
	// UnknownGo is set by the host: the Go release of a module that lacks this check and needs it.
	UnknownGo string `json:"unknownGo,omitempty"`
}

// FunctionSpec is one function type of a module. Its place in Description.Functions is its index in the ABI.
type FunctionSpec struct {
	Type    TypeName    `json:"type"`
	States  []StateSpec `json:"states,omitempty"`  // the order is that of prefetched states in the ABI, and that of maps, which are counted apart
	Ingress []string    `json:"ingress,omitempty"` // topics it wants, when no module.yaml says
	// Handlers are its named handlers, which share States.
	Handlers []HandlerSpec `json:"handlers,omitempty"`
	// Moves names those of States whose value any message moves to another one of them; one of KindMigrate does nothing else.
	Moves []string `json:"moves,omitempty"`

	EventTime *EventTimeSpec `json:"eventTime,omitempty"`
	Step      bool           `json:"step,omitempty"` // a stateless step; see IngressTopic.Steps
	// NamedOnly is set if the function has no default handler. Older SDKs do not report it.
	NamedOnly bool `json:"namedOnly,omitempty"`

	Workflow *WorkflowSpec `json:"workflow,omitempty"`
}

// StateSpec is one named state of a function type.
type StateSpec struct {
	Name string `json:"name"`
	Type string `json:"type"` // int64, string, bytes, json, or a codec's own name; see also Map and Aggregated
	// Expires is when a value goes by itself; nil is never.
	Expires *Expiry `json:"expires,omitempty"`
	// Windows makes the state the accumulator of a window function.
	Windows *Windows `json:"windows,omitempty"`
	// Into names the map or list to which the entries of this one migrate.
	Into string `json:"into,omitempty"`
}

// Expiry is how long a value stays, by the platform's clock.
type Expiry struct {
	After  string `json:"after"` // AfterWrite or AfterUse
	Millis int64  `json:"millis"`
}

// What an Expiry is counted from.
const (
	AfterWrite = "write" // of the value
	AfterUse   = "use"   // any call of the function for the key that succeeded; for an entry of a map, one that read or set it
)
