package router

import (
	"cmp"
	"context"
)

// AwaitRecord runs an ingress until it has a record, and then stops it without committing anything.
// It returns an error if the ingress fails or ctx ends first.
func AwaitRecord(ctx context.Context, in Ingress) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- in.Run(ctx) }()
	for {
		for fetch := in.Poll(1); fetch != nil; fetch = in.Poll(1) {
			if len(fetch.Records)+len(fetch.Rejected) > 0 {
				cancel()
				return <-ended
			}
		}
		select {
		case <-in.Ready():
		case err := <-ended:
			return cmp.Or(err, ctx.Err())
		}
	}
}

type watchReportKey struct{}

// WithWatchReport returns a context for the watch of a sleeping job's ingress, on which ReportWatch
// calls report. report must not block.
func WithWatchReport(ctx context.Context, report func(error)) context.Context {
	return context.WithValue(ctx, watchReportKey{}, report)
}

// ReportWatch lets a watch that waits through an outage show its cause in the job's status. Call it
// with nil after the outage. It does nothing for other contexts.
func ReportWatch(ctx context.Context, cause error) {
	if report, ok := ctx.Value(watchReportKey{}).(func(error)); ok {
		report(cause)
	}
}
