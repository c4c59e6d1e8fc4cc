package kafkaio_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// apidiff does not look inside types that are aliases for internal ones. These declarations stop
// compiling if a released field or method is removed or changes its type.
var (
	_ interface {
		Close()
		Reach(context.Context) error
		Topics(context.Context) ([]kafkaio.TopicDescription, error)
		Describe(context.Context, string) (kafkaio.TopicDescription, error)
		Create(context.Context, string, int, map[string]string) error
		Exists(context.Context, string) (bool, []string, error)
		Produce(context.Context, *kafkaio.ProducedRecord) (int32, int64, error)
		Consume(context.Context, kafkaio.Consumption, func(*kafkaio.ConsumedRecord) error) error
		Latest(context.Context, string, int, int, func(*kafkaio.ConsumedRecord) bool) error
	} = (*kafkaio.Client)(nil)
	_ interface {
		Close() error
		Partitions() int
		Lag() time.Duration
		Retention() time.Duration
		Start(context.Context, int) (int64, error)
		End(context.Context, int, int64) (int64, error)
		Read(context.Context, int, int64, int, func(int64, []byte, []byte)) (int64, error)
		Append(context.Context, int, ...[2][]byte) (int64, error)
	} = (*kafkaio.Journal)(nil)
	_ interface {
		Campaign(context.Context) (<-chan struct{}, func(), error)
	} = (*kafkaio.Elector)(nil)

	_ fmt.Stringer = kafkaio.Misfit(0)
	_ error        = &kafkaio.ConnectionError{Broker: "", Misfit: kafkaio.Untrusted, Err: error(nil)}
	_ error        = &kafkaio.JournalError{Topic: "", Setting: "", Value: "", Want: ""}

	_ = kafkaio.WatchConfig{Cluster: functions.Cluster{}, Secrets: func(string) (string, error) { return "", nil }, Dial: kafkaio.Dial(nil)}
	_ = kafkaio.ElectorConfig{Cluster: functions.Cluster{}, Name: "", Process: "", ID: "", Secrets: kafkaio.Secrets(nil), Log: slog.Default(), Dial: kafkaio.Dial(nil)}
	_ = kafkaio.JournalConfig{Cluster: functions.Cluster{}, Topic: "", ReadOnly: false, Partitions: int(0), Weak: []string{}, Secrets: kafkaio.Secrets(nil), Log: slog.Default()}
	_ = kafkaio.TopicDescription{Name: "", ID: "", Replicas: int(0), Partitions: []kafkaio.PartitionBounds{}, Configs: map[string]string{}}
	_ = kafkaio.PartitionBounds{ID: int32(0), Leader: int32(0), Start: int64(0), End: int64(0)}
	_ = kafkaio.ConsumedRecord{Topic: "", Partition: int32(0), Offset: int64(0), Time: time.Time{}, Key: []byte{}, Value: []byte{}, Headers: []router.Header{}}
	_ = kafkaio.ProducedRecord{Topic: "", Partition: int32(0), Key: []byte{}, Value: []byte{}, Headers: []router.Header{}}
	_ = kafkaio.Consumption{Topic: "", Partition: int32(0), Offset: int64(0), Count: int(0), Uncommitted: false, Follow: false}
)
