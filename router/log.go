package router

// Log is a partition as its source has it now.
type Log struct {
	Partition
	Cluster    string // the ID of the source's cluster, if it has one
	TopicID    [16]byte
	Start, End int64 // End is the offset of the next record to be written
	Group      int64 // the committed offset of the ingress's consumer group, or -1
	AtTime     int64 // the first offset at or after a requested time, End if there is none, or -1
}
