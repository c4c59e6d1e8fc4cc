package kafkaio

import (
	"context"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/elector"
	"github.com/weir-run/weir/router/kafkaio/internal/journal"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// Dial opens a connection to a broker, instead of TCP.
type Dial = kconn.Dial

// Secrets resolves a credential reference such as ${env:NAME} when a connection is opened.
type Secrets = kconn.Secrets

// ConnectionError reports that a broker is reachable but does not match the TLS or SASL settings.
type ConnectionError = kconn.ConnectionError

// Misfit is the cause of a ConnectionError.
type Misfit = kconn.Misfit

// The causes of a ConnectionError.
const (
	Untrusted     = kconn.Untrusted     // the broker's certificate has no trusted issuer
	WrongName     = kconn.WrongName     // the broker's certificate is for another host name
	NotValid      = kconn.NotValid      // the broker's certificate has expired or is otherwise invalid
	NoTLS         = kconn.NoTLS         // the listener does not use TLS
	Silent        = kconn.Silent        // the broker does not respond to the TLS handshake
	ClientRefused = kconn.ClientRefused // the client certificate is rejected or missing
	WantsTLS      = kconn.WantsTLS      // the listener requires TLS
	WantsSASL     = kconn.WantsSASL     // the listener requires SASL
	WrongPassword = kconn.WrongPassword // the credentials are rejected
	NoMechanism   = kconn.NoMechanism   // the listener does not support the SASL mechanism
	NoCredentials = kconn.NoCredentials // the credentials cannot be obtained
)

// WatchConfig names the cluster that Watch or Look checks.
type WatchConfig = kconn.WatchConfig

// Watch checks a cluster until ctx ends. It calls report with nil after each response, and with the
// cause if no broker responds for 5 seconds. It returns an error only for invalid settings.
func Watch(ctx context.Context, cfg WatchConfig, report func(error)) error {
	return kconn.Watch(ctx, cfg, report)
}

// Look performs one check of Watch.
func Look(ctx context.Context, cfg WatchConfig) error { return kconn.Look(ctx, cfg) }

// ThrottleTime returns how long brokers have throttled this process for exceeding a quota, summed
// over all connections.
func ThrottleTime() time.Duration { return kconn.ThrottleTime() }

// Client lists, creates, reads and writes topics for the command line.
type Client = admin.Client

// TopicDescription describes a topic and its partitions.
type TopicDescription = admin.TopicDescription

// PartitionBounds is the offset range of a partition's log.
type PartitionBounds = admin.PartitionBounds

// ConsumedRecord is a record that a Client has read.
type ConsumedRecord = admin.ConsumedRecord

// ProducedRecord is a record for a Client to write.
type ProducedRecord = admin.ProducedRecord

// Consumption selects the records that Client.Consume reads.
type Consumption = admin.Consumption

// FromStart and FromEnd are special values of Consumption.Offset.
const (
	FromStart = admin.FromStart
	FromEnd   = admin.FromEnd
)

// ErrNoPartition reports that a Consumption names a partition that does not exist.
var ErrNoPartition = admin.ErrNoPartition

// OpenClient returns a Client, which connects on its first request.
func OpenClient(cluster functions.Cluster, secrets Secrets, log *slog.Logger) (*Client, error) {
	return admin.OpenClient(cluster, secrets, log)
}

// The topic settings that JournalConfig.Weak may name.
const (
	SettingInSync  = admin.SettingInSync
	SettingUnclean = admin.SettingUnclean
)

// Journal is a compacted topic that stores checkpoints. It is safe for concurrent use.
type Journal = journal.Journal

// JournalConfig names the topic of a Journal.
type JournalConfig = journal.JournalConfig

// JournalError names a setting that makes a topic unsafe for a Journal.
type JournalError = journal.JournalError

// OpenJournal opens the topic, and creates it if it is missing. It returns a *JournalError if the
// topic could lose records, and waits for unavailable brokers until ctx ends.
func OpenJournal(ctx context.Context, cfg JournalConfig) (*Journal, error) {
	return journal.Open(ctx, cfg)
}

// Elector elects one of several processes through a consumer group. It implements election.Elector.
type Elector = elector.Elector

// ElectorConfig names an election and this process's identity in it.
type ElectorConfig = elector.ElectorConfig

// NewElector returns an Elector, which connects when Campaign is called.
func NewElector(config ElectorConfig) *Elector { return elector.New(config) }
