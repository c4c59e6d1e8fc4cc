package main

import "strings"

// currentTopic translates a page and heading that have moved. Stored job errors and older servers
// still link to the old ones.
func currentTopic(page, heading string) (string, string) {
	for _, old := range []string{page + "#" + heading, page} {
		if current, ok := movedTopics[old]; ok {
			page, heading, _ = strings.Cut(current, "#")
			break
		}
	}
	return page, heading
}

// movedTopics maps old topics to current ones. An entry without a heading covers the whole page.
var movedTopics = map[string]string{
	"cluster#taskmanagers-as-demand-is":                "scaling#autoscaling-taskmanagers",
	"cluster#where-tasks-run":                          "scaling#task-placement",
	"cluster#cores-and-memory":                         "scaling#cores-and-memory",
	"cluster#another-number-of-tasks":                  "scaling#rescaling-a-job",
	"cluster#several-jobmanagers":                      "cluster#high-availability",
	"cluster#what-happens-when-a-process-is-lost":      "cluster#failure-handling",
	"events#kinds":                                     "monitoring#event-kinds",
	"events":                                           "monitoring#job-events",
	"functions#messages-that-come-later":               "functions#delayed-messages",
	"http#answers":                                     "http#responses",
	"operations#a-damaged-checkpoint":                  "troubleshooting#corrupt-checkpoint",
	"operations#a-refused-record":                      "troubleshooting#rejected-output-record",
	"operations#when-something-is-full-or-away":        "troubleshooting#outages-and-exhausted-resources",
	"operations#checkpoints-in-s3":                     "checkpoint-storage#s3",
	"operations#checkpoints-in-kafka":                  "checkpoint-storage#kafka",
	"operations#kafka-over-tls-and-sasl":               "kafka",
	"operations#records-by-the-client-library":         "troubleshooting#client-library-fallback",
	"operations#telemetry":                             "monitoring",
	"operations#traces":                                "monitoring#traces",
	"quotas#when-a-job-is-deployed":                    "quotas#deployment-checks",
	"quotas#while-jobs-run":                            "quotas#throttling",
	"savepoints#to-another-storage":                    "savepoints#copying-between-storages",
	"savepoints#what-a-job-that-starts-from-one-needs": "savepoints#restoring",
	"state#changing-states":                            "state-migration#compatible-changes",
	"state#migration":                                  "state-migration#migration",
	"state#migrating-all-keys":                         "state-migration#migrating-all-keys",
	"state#dropping-what-is-left":                      "state-migration#dropping-unused-state",
	"state#how-long-state-stays":                       "state#time-to-live",
	"state#state-in-use":                               "state-queries",
	"state#edits":                                      "state-queries#edits",
	"state#key-groups":                                 "concepts#key-groups-and-tasks",
	"state#state-in-redis":                             "state-backends#redis",
	"state#state-larger-than-memory":                   "state-backends#disk",
	"reliability#soak":                                 "testing#soak",
	"reliability#chaos":                                "testing#chaos",
	"reliability#simulation":                           "testing#simulation",
	"reliability":                                      "testing",
	"gaps":                                             "limitations",
	"benchmark-scenarios":                              "benchmark-method",
	"benchmark-profiles":                               "benchmark-method#profiling",
	"benchmark-sweeps":                                 "benchmarks",
	"benchmarks-large":                                 "benchmarks",
	"peers":                                            "benchmarks",
}
