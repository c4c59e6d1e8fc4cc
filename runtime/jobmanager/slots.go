package jobmanager

import (
	"net/http"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// request asks for a slot for each task of the attempt.
func (j *master) request() {
	job := &j.version().Job
	request := &wire.Request{Attempt: j.attempt, Namespace: job.Namespace, Tasks: job.Parallelism, Placement: job.Placement, Clusters: clusterKeys(job)}
	for _, place := range j.placeOf {
		request.Before = append(request.Before, place.Endpoint)
	}
	j.slotsOf = j.attempt
	j.demand(request)
}

// demand sends the ResourceManager what the job waits for an answer to.
func (j *master) demand(request wire.Message) {
	j.env.endpoint.Send(j.env.resources, request)
	if !j.env.endpoint.Reaches(j.env.resources) {
		j.forsaken()
	}
}

// forsaken says that there is no connection with the ResourceManager. When there is one again introduce asks anew, but for a version that was to take over from one that runs.
func (j *master) forsaken() {
	const away = "the ResourceManager cannot be reached"
	if j.life.Phase() == lifecycle.Requesting {
		j.waits(&wire.Waiting{Attempt: j.attempt, For: "slots: " + away})
	}
	if j.warming.unplaced() {
		j.warmAt(nil)
	}
	if c := j.change; c != nil && (c.waiting[j.env.resources] || j.warming != nil && j.life.Phase() == lifecycle.Active && !c.begun(j.record)) { // what was kept for it is forgotten
		j.finishChange(DeployedView{}, refusal(http.StatusServiceUnavailable, "unreachable", "there is nobody to ask for slots", away+"; "+j.unchanged()))
	}
}

// hold tells of slots that the ResourceManager does not know of: it, or this leadership, has begun after the attempt.
func (j *master) hold() {
	job := &j.version().Job
	j.env.endpoint.Send(j.env.resources, &wire.Hold{Attempt: j.slotsOf, Namespace: job.Namespace, Places: j.placeOf, Placement: job.Placement, Clusters: clusterKeys(job)})
}

// introduce tells a ResourceManager in another process, with which there is a new connection, what the job has and what it waits for.
func (j *master) introduce() {
	switch {
	case j.life.Phase() == lifecycle.Requesting:
		j.request()
	case j.slotsOf != wire.Attempt{}:
		j.hold()
	}
}

// giveBack releases the job's slots once it is at rest. One that begins again, be it after the delay of its restart strategy, keeps them
// until it asks for those of the next attempt: what it does not need then is for others who wait, and nothing before.
func (j *master) giveBack() {
	if j.life.Phase() != lifecycle.Idle && !j.life.Done() || j.slotsOf == (wire.Attempt{}) {
		return
	}
	j.env.endpoint.Send(j.env.resources, &wire.Release{Attempt: j.slotsOf})
	j.slotsOf = wire.Attempt{}
}
