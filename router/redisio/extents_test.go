//go:build e2e

package redisio

import (
	"context"
	"testing"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/routertest"
)

func TestTheEndOfAStreamIsTrackedWithoutPolls(t *testing.T) {
	s := startServer(t)
	spec := s.create(t, 1)
	in, ended := must(open(routertest.IngressSetup{Ingress: spec, Tasks: 1})), make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() { ended <- in.Run(ctx) }()
	for n := int64(1); n <= 4; n++ { // more batches than the queue takes
		must(s.Command("XADD", spec.Topics[0].Topic, "*", "v", "x"))
		for extents := []router.Extent(nil); len(extents) == 0 || extents[0].Readable != n; extents = in.(router.Measurer).Extents() {
			select {
			case err := <-ended:
				t.Fatalf("the stream has %d entries, but its extent is %+v; error %v", n, extents, err)
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
}
