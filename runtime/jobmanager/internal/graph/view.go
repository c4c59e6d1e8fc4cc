// Package graph builds the graph of a job from its specification and its tasks' counters. Functions
// choose their targets at run time, so most edges are known only once a message has used them.
package graph

// GraphView is the dataflow of a job. It may have cycles.
type GraphView struct {
	Job     string      `json:"job"`
	Version int         `json:"version"`
	Attempt uint64      `json:"attempt" doc:"Attempt in which the counts were observed, or 0 if there are none."`
	Seconds float64     `json:"seconds" doc:"Period over which rates and times were measured. It is 0 if the tasks are not running or did not all respond."`
	Nodes   []GraphNode `json:"nodes"`
	Edges   []GraphEdge `json:"edges"`
	Tasks   []GraphTask `json:"tasks" doc:"Load of each running task. Every task runs all nodes."`
}

// GraphNode is a source, a processing stage or an egress.
type GraphNode struct {
	ID           string   `json:"id" doc:"Kind and name, separated by a colon. It is stable across versions."`
	Kind         string   `json:"kind" enum:"ingress,schedule,http,step,function,workflow,egress,service"`
	Name         string   `json:"name"`
	Topics       []string `json:"topics,omitempty" doc:"Topics or patterns of an ingress or egress."`
	InRate       float64  `json:"inRate" doc:"Sum of the rates of the incoming edges."`
	OutRate      float64  `json:"outRate" doc:"Sum of the rates of the outgoing edges."`
	Busy         float64  `json:"busy" doc:"Highest share of any task's time, from 0 to 1, spent on this function or step. It is estimated from fuel."`
	Backpressure float64  `json:"backpressure" doc:"Highest share of any task's time, from 0 to 1, spent waiting with this ingress or schedule paused."`

	Failures uint64 `json:"failures,omitempty" doc:"Failed requests to a service in this attempt of the job, including those that were retried."`
	GaveUp   uint64 `json:"gaveUp,omitempty" doc:"Calls to a service that failed and were not retried again."`
}

// GraphEdge is a declared route, or a pair of nodes between which messages were observed.
type GraphEdge struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	Count uint64  `json:"count" doc:"Messages in this attempt."`
	Rate  float64 `json:"rate" doc:"Messages per second."`
}

// GraphTask is how one task spent its time. It was idle for the rest.
type GraphTask struct {
	Task         int     `json:"task"`
	Busy         float64 `json:"busy" doc:"Share of time, from 0 to 1."`
	Backpressure float64 `json:"backpressure" doc:"Share of time, from 0 to 1."`
}
