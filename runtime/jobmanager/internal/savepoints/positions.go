package savepoints

import (
	"context"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Rewind is jobmanager.Config.Rewind. It may be nil.
type Rewind func(context.Context, *functions.Ingress, []router.Position) (*functions.Ingress, error)

// maxReasons bounds a message about a topic with many partitions.
const maxReasons = 10

// Lost lists saved positions that their source no longer has.
type Lost struct {
	Positions []router.Position
	Reasons   []string // of the first few
	// OtherCluster means that the address now leads to another Kafka cluster.
	OtherCluster bool
}

// Find asks a source whether an ingress can continue from saved positions. substitute is set if it
// must read all of the source again. An error means that the answer is unknown.
func (r Rewind) Find(ctx context.Context, in *functions.Ingress, positions []router.Position) (substitute *functions.Ingress, lost Lost, _ error) {
	if r == nil {
		return nil, lost, nil
	}
	substitute, err := r(ctx, in, positions)
	if errors.Is(err, router.ErrOtherCluster) {
		return nil, Lost{positions, []string{err.Error()}, true}, nil
	}
	topicLost := errors.Is(err, router.ErrUnknownTopic) || errors.Is(err, router.ErrTopicGone)
	if len(positions) == 0 || !topicLost && !errors.Is(err, router.ErrTruncated) {
		return substitute, lost, err
	}
	oneTopic := !slices.ContainsFunc(positions, func(p router.Position) bool { return p.Topic != positions[0].Topic })
	if len(positions) == 1 || topicLost && oneTopic {
		return nil, Lost{Positions: positions, Reasons: []string{err.Error()}}, nil
	}
	for half := range slices.Chunk(positions, (len(positions)+1)/2) { // the error names only the first
		_, part, err := r.Find(ctx, in, half)
		if err != nil {
			return nil, Lost{}, err
		}
		lost.Positions, lost.Reasons = append(lost.Positions, part.Positions...), slices.Compact(append(lost.Reasons, part.Reasons...))
	}
	lost.Reasons = lost.Reasons[:min(len(lost.Reasons), maxReasons)]
	return nil, lost, nil
}
