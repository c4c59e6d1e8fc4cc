package api

// RetentionView describes the input that a source keeps for one ingress.
type RetentionView struct {
	Ingress string `json:"ingress"`
	Holder  string `json:"holder" doc:"What keeps the input, such as a replication slot."`
	Bytes   int64  `json:"bytes" doc:"Size of the log that the source cannot delete."`
}
