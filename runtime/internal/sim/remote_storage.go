package sim

import (
	"context"
	"errors"
	"syscall"

	"github.com/weir-run/weir/internal/base/storagewatch"
)

const (
	// requestBudget has an effect only with the operation remoteStorage, because no request is counted otherwise.
	requestBudget = 1
	// requestsPerFile exhausts that budget's burst within a few epochs.
	requestsPerFile = 8
)

// reportWrite counts a write as S3 does, and reports an unknown outcome as an outage.
func (m *mount) reportWrite(ctx context.Context, name string, err error) {
	if m.process.world.plan.has("remoteStorage") && !told(name) {
		storagewatch.From(ctx).Count(storagewatch.Requests{Write: requestsPerFile})
		storagewatch.Begin(ctx, 0).End(ctx, errors.Is(err, syscall.EIO))
	}
}
