// Package offsetplan has the requests and results with which the API shows and sets a job's offsets.
package offsetplan

import "fmt"

// OffsetChange chooses new offsets. Without Ingress, Topic and Partition, it applies to all partitions.
type OffsetChange struct {
	To            string `json:"to" minLength:"1" doc:"earliest, latest, group (the consumer group's offsets), a time, an offset if one partition is selected, or a list such as orders/0=17,orders/1=20."`
	Ingress       string `json:"ingress,omitempty" doc:"Change only this ingress."`
	Topic         string `json:"topic,omitempty" doc:"Change only this topic."`
	Partition     *int32 `json:"partition,omitempty" minimum:"0" doc:"Change only this partition of the topic."`
	AcceptRepeats bool   `json:"acceptRepeats,omitempty" doc:"Send the service calls of records that are read again, instead of holding them."`
	DryRun        bool   `json:"-"`
	By            string `json:"-"` // the caller, for the job's events
}

// JobOffsets lists the partitions of a job's Kafka ingresses, or those that an OffsetChange selects.
type JobOffsets struct {
	State      string   `json:"state" doc:"The job's state."`
	Partitions []Row    `json:"partitions"`
	Skipped    int64    `json:"skipped,omitempty" doc:"The sum over the partitions."`
	Repeated   int64    `json:"repeated,omitempty" doc:"The sum over the partitions."`
	HoldsCalls bool     `json:"holdsCalls,omitempty" doc:"Whether service calls wait for a decision after the change."`
	Warnings   []string `json:"warnings,omitempty"`
	Checkpoint uint64   `json:"checkpoint,omitempty" doc:"The checkpoint that has the new offsets. It is missing in a dry run."`
	Undo       uint64   `json:"undo,omitempty" doc:"The restore point that has the previous offsets and state."`
}

// Row is PartitionOffsets.
type Row = PartitionOffsets

// PartitionOffsets describes one partition. Its counts are differences of offsets, so they include
// transaction markers and records that compaction has removed.
type PartitionOffsets struct {
	Ingress   string `json:"ingress"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Position  *int64 `json:"position,omitempty" doc:"The next offset to read, in the last checkpoint. It is missing if the job has not found the partition yet."`
	Start     *int64 `json:"start,omitempty" doc:"The first offset of the log. It is missing if the partition is gone or Kafka is unavailable."`
	End       *int64 `json:"end,omitempty" doc:"The offset after the last record."`
	Lag       *int64 `json:"lag,omitempty" doc:"It is missing unless the position is in the log."`
	Replaced  bool   `json:"replaced,omitempty" doc:"The position belongs to another log, so skipped and repeated are unknown."`
	Problem   string `json:"problem,omitempty" doc:"Why the job cannot continue at the position."`
	New       *int64 `json:"new,omitempty" doc:"The chosen offset."`
	Skipped   int64  `json:"skipped,omitempty" doc:"Records that the job will never read."`
	Repeated  int64  `json:"repeated,omitempty" doc:"Records that the job reads again."`
}

// Name returns the partition as a list of offsets names it.
func (r *PartitionOffsets) Name() string { return fmt.Sprintf("%s/%d", r.Topic, r.Partition) }

// MayRepeat reports whether the job may have processed records that follow the chosen offset.
func (r *PartitionOffsets) MayRepeat() bool {
	return r.Repeated > 0 || r.Replaced && r.New != nil && *r.New < *r.End
}
