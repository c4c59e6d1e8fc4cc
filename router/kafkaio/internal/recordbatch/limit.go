package recordbatch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The memory of a parsed record and header. In a batch they can be as small as 7 and 2 bytes.
const recordBytes, headerBytes = 160, 40

// FetchBytes is the decompressed size after which a consumer takes no further batch of a response.
const FetchBytes = 64 << 20

// MaxHeaders limits the headers that are parsed at one time.
const MaxHeaders = FetchBytes / headerBytes

// Decompressor returns franz-go's decompressor with the limit MaxPlainBytes. The library creates
// one with a limit only for a client, which here never connects.
var Decompressor = sync.OnceValue(func() kgo.Decompressor {
	offline := func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	client, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(MaxPlainBytes), kgo.Dialer(offline), kgo.DisableClientMetrics())
	if err != nil {
		panic(err) // the options are constant
	}
	defer client.Close()
	return client.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
})

// ConsumerLimits returns the options that bound the memory of one franz-go consumer. The library
// parses a whole response at once, and a megabyte of zstd batches can hold 30 GB.
func ConsumerLimits() []kgo.Opt {
	limit := new(FetchLimit)
	return []kgo.Opt{kgo.WithDecompressor(limit), kgo.WithHooks(limit)}
}

// ErrFetchFull is the error of a partition whose other batches come in a later fetch. Its records
// are valid. It must not be a retriable Kafka error, because franz-go would then skip those records.
var ErrFetchFull = errors.New("the fetch is full")

// FetchLimit stops decompressing after FetchBytes, until the next response arrives. The library
// returns the records that it has with ErrFetchFull, and fetches the others again.
type FetchLimit struct{ used atomic.Int64 }

// OnBrokerRead implements kgo.HookBrokerRead.
func (l *FetchLimit) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		l.used.Store(0)
	}
}

// Decompress implements kgo.Decompressor.
func (l *FetchLimit) Decompress(packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if l.used.Load() >= FetchBytes {
		return nil, ErrFetchFull
	}
	plain, err := Decompressor().Decompress(packed, codec)
	parsed := parsedBytes(plain)
	if l.used.Add(int64(len(plain)) + parsed); parsed > FetchBytes {
		return nil, fmt.Errorf("%w: the batch has too many records or headers", kgo.ErrMaxDecompress)
	}
	return plain, err
}

// FetchError returns the first error of a poll, other than ErrFetchFull.
func FetchError(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if !errors.Is(e.Err, ErrFetchFull) {
			return e.Err
		}
	}
	return nil
}

// parsedBytes estimates the memory of the records in a batch, up to the first damaged one.
func parsedBytes(plain []byte) (n int64) {
	for at := 0; at >= 0 && at < len(plain) && n <= FetchBytes; {
		size, start := VarintAt(plain, at, 32)
		var record []byte
		if record, at = bytesAt(plain, start, size); len(record) == 0 {
			break
		}
		_, i := VarintAt(record, 1, 64) // the timestamp follows the attributes
		_, i = VarintAt(record, i, 32)  // offset
		for range 2 {                   // key and value
			size, i = VarintAt(record, i, 32)
			_, i = bytesAt(record, i, size)
		}
		headers, _ := VarintAt(record, i, 32)
		n += recordBytes + headerBytes*min(max(headers, 0), int64(len(record)))
	}
	return n
}
