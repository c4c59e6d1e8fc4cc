package dryrun

import (
	"context"

	"github.com/weir-run/weir/router"
)

// Egress is a router.Egress without a connection. It accepts and drops everything, including the
// at-least-once output in a savepoint.
type Egress struct{}

// Run waits until ctx is done.
func (Egress) Run(ctx context.Context) error { <-ctx.Done(); return nil }

// Check accepts every record.
func (Egress) Check(*router.EgressRecord) error { return nil }

// Lane returns a lane that has no transactional ID.
func (Egress) Lane(string) (router.Lane, error) { return lane{}, nil }

// Adopt declines, because a new lane costs nothing.
func (Egress) Adopt(router.Lane) bool { return false }

// Send acknowledges the records at once.
func (Egress) Send(_ []byte, done func(error)) { done(nil) }

// Close has nothing to release.
func (Egress) Close() error { return nil }

type lane struct{}

func (lane) Recover(context.Context, bool, uint64, []byte, []router.Pending) error { return nil }
func (lane) Cookie() []byte                                                        { return nil }
func (lane) Prepare(context.Context, uint64, [][]byte)                             {}
func (lane) Discard(context.Context)                                               {}
func (lane) Publish(context.Context, uint64, [][]byte) error                       { return nil }
func (lane) Close() error                                                          { return nil }
