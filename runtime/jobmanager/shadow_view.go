package jobmanager

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// The states of a shadow.
const (
	ShadowRunning  = "running"  // it is catching up or being compared
	ShadowCompared = "compared" // it is waiting for the next round
	ShadowFailed   = "failed"   // the last round failed, and will be retried
	ShadowOutdated = "outdated" // the job no longer runs the version that was forked
)

// ShadowView describes a version that runs next to a job without outside effects.
type ShadowView struct {
	Job          string            `json:"job"`
	State        string            `json:"state" enum:"running,compared,failed,outdated"`
	Detail       string            `json:"detail,omitempty" doc:"Progress of a running shadow, or why it is failed or outdated."`
	CreatedAt    time.Time         `json:"createdAt"`
	BaseVersion  int               `json:"baseVersion" doc:"Version of the job that was forked."`
	Modules      []string          `json:"modules" doc:"Digests of the new version's modules."`
	CandidateJob string            `json:"candidateJob" doc:"Unlisted, read-only job that runs the new version."`
	BaselineJob  string            `json:"baselineJob" doc:"Unlisted, read-only job that runs the live version."`
	NotCompared  []string          `json:"notCompared" doc:"Inputs that the shadow does not get."`
	Comparison   *ShadowComparison `json:"comparison,omitempty" doc:"The last complete comparison."`
}

// ShadowComparison is the result of running both versions from the fork to the same offsets.
type ShadowComparison struct {
	Time       time.Time         `json:"time"`
	Checkpoint uint64            `json:"checkpoint" doc:"Checkpoint of the live job that has these offsets."`
	Offsets    int64             `json:"offsets" doc:"Number of input offsets since the fork, including transaction markers."`
	Partitions []ShadowPartition `json:"partitions"`
	ShadowDiff
}

// ShadowPartition is the range of one partition that both versions have processed.
type ShadowPartition struct {
	Ingress   string `json:"ingress"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to" doc:"First offset that was not processed."`
}

type (
	// ShadowDiff lists how two versions differ.
	ShadowDiff = statequery.ShadowDiff
	// ShadowDifference is one state, or one kind of output, in which a key differs.
	ShadowDifference = statequery.ShadowDifference
)

// IsShadowJob reports whether a name is that of a job which only its shadow may change.
func IsShadowJob(name string) bool { return shadow.IsFork(name) }
