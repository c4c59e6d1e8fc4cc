package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/devbroker"
)

// embeddedStart bounds the creation of the marker topic, which normally takes milliseconds.
const embeddedStart = 30 * time.Second

// EmbeddedConfig describes the broker of weir dev.
type EmbeddedConfig struct {
	Dir     string // data directory; created if missing
	Address string // loopback host:port; port 0 picks a free one
	Log     *slog.Logger
}

// Embedded is an in-process Kafka broker for development. For its limits, see
// docs/reference/kafka.md#embedded-broker.
type Embedded struct{ broker *devbroker.Broker }

// StartEmbedded starts a broker and creates the marker topic. If the process dies before Close, no
// acknowledged record is lost, but a transaction may be committed in only some partitions.
// EgressConfig.Embedded repairs that.
func StartEmbedded(ctx context.Context, cfg EmbeddedConfig) (*Embedded, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	broker, err := devbroker.Start(ctx, cfg.Dir, cfg.Address, cfg.Log)
	if err != nil {
		return nil, fmt.Errorf("start embedded kafka on %s: %w", cfg.Address, err)
	}
	ctx, cancel := context.WithTimeout(ctx, embeddedStart)
	defer cancel()
	egress, err := OpenEgress(EgressConfig{Cluster: functions.Cluster{Address: broker.Address()}, Embedded: true, Log: cfg.Log})
	if err == nil {
		err = errors.Join(egress.ensureMarkers(ctx, false), egress.Close())
	}
	if err != nil {
		broker.Close()
		return nil, fmt.Errorf("start embedded kafka on %s: %w", cfg.Address, err)
	}
	return &Embedded{broker}, nil
}

// Address returns the address to which clients connect.
func (e *Embedded) Address() string { return e.broker.Address() }

// Close stops the broker. Everything that it acknowledged is on disk.
func (e *Embedded) Close() { e.broker.Close() }
