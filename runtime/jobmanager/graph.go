package jobmanager

import "github.com/weir-run/weir/runtime/jobmanager/internal/graph"

type (
	// GraphView is the dataflow of a job. It may have cycles.
	GraphView = graph.GraphView
	// GraphNode is a source, a processing stage or an egress.
	GraphNode = graph.GraphNode
	// GraphEdge is a declared or observed connection between nodes.
	GraphEdge = graph.GraphEdge
	// GraphTask is how one task spent its time.
	GraphTask = graph.GraphTask
)
