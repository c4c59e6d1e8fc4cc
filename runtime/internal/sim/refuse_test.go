package sim_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	leaderErrors      = []*kerr.Error{kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.KafkaStorageError, kerr.UnknownServerError}
	coordinatorErrors = []*kerr.Error{kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.UnknownServerError}
)

// refusals are what brokers answer to each kind of request while leaders and coordinators move, replicas are behind or something is
// wrong with them. With RequestTimedOut and NotEnoughReplicasAfterAppend the request is carried out.
var refusals = map[kmsg.Key][]*kerr.Error{
	kmsg.ApiVersions:          {kerr.UnknownServerError},
	kmsg.Metadata:             {kerr.LeaderNotAvailable, kerr.UnknownServerError},
	kmsg.FindCoordinator:      {kerr.CoordinatorNotAvailable, kerr.UnknownServerError},
	kmsg.CreateTopics:         {kerr.NotController, kerr.RequestTimedOut, kerr.UnknownServerError},
	kmsg.DescribeConfigs:      {kerr.UnknownServerError},
	kmsg.Fetch:                append(leaderErrors, kerr.UnknownLeaderEpoch, kerr.FencedLeaderEpoch),
	kmsg.ListOffsets:          append(leaderErrors, kerr.OffsetNotAvailable),
	kmsg.OffsetForLeaderEpoch: leaderErrors,
	kmsg.Produce:              append(leaderErrors, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.RequestTimedOut),
	kmsg.InitProducerID:       append(coordinatorErrors, kerr.ConcurrentTransactions),
	kmsg.AddPartitionsToTxn:   append(coordinatorErrors, kerr.ConcurrentTransactions),
	kmsg.EndTxn:               append(coordinatorErrors, kerr.ConcurrentTransactions),
	kmsg.DescribeTransactions: coordinatorErrors,
	kmsg.OffsetFetch:          coordinatorErrors,
	kmsg.OffsetCommit:         append(coordinatorErrors, kerr.RequestTimedOut),
}

// requests counts by kind of request how often one could have been refused, the sum of those chances per mille, and how often one was.
// Each partition of a request counts.
type requests struct{ asked, chances, refused map[kmsg.Key]int }

func newRequests() requests {
	return requests{map[kmsg.Key]int{}, map[kmsg.Key]int{}, map[kmsg.Key]int{}}
}

// refuse has the cluster answer with errors as often as connections break. Each partition is drawn for by itself, so that
// requests also fail in part.
func (k *kafka) refuse() {
	k.cluster.Fault(kfake.Fault{Count: -1, When: k.draw})
	for key, errs := range refusals {
		for _, err := range errs {
			k.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: err, Count: -1, When: func(kmsg.Request) bool { return k.drawn == err }})
		}
	}
}

// draw chooses the error of a request, if any, for the faults behind it. It is no fault itself.
func (k *kafka) draw(r kmsg.Request) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.drawn = nil
	if fetch, ok := r.(*kmsg.FetchRequest); k.perMille == 0 || k.producing || ok && fetch.Rack == readerRack {
		return false
	}
	key := kmsg.Key(r.Key())
	k.requests.asked[key]++
	k.requests.chances[key] += k.perMille
	if errs := refusals[key]; len(errs) > 0 && k.random.IntN(1000) < k.perMille {
		k.drawn = errs[k.random.IntN(len(errs))]
		k.requests.refused[key]++
	}
	return false
}

// surelyRefused is the sum of chances, per mille, from which on a request was refused: none is one chance in e^20.
const surelyRefused = 20_000

// judge tells the counts, and fails for a kind of request that the platform makes and brokers do not refuse.
func (c requests) judge(t *testing.T) {
	t.Helper()
	for _, key := range slices.Sorted(maps.Keys(c.asked)) {
		t.Logf("%s: %d of %d refused", key.Name(), c.refused[key], c.asked[key])
		if len(refusals[key]) == 0 || c.refused[key] == 0 && c.chances[key] >= surelyRefused {
			t.Errorf("%s is never refused: add what brokers answer to it to refusals", key.Name())
		}
	}
}
