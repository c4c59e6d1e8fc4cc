// Package loading has what the roles share about inputs that wait for reference data ("after").
//
// A task marks the messages of an awaited ingress until it has read its share of the initial data,
// and an invocation passes the mark on to the messages that it sends. A checkpoint is a consistent
// cut. So if every task has read its share and the checkpoint contains no marked message, the data
// is processed. The manifest records that, and its commit releases the inputs.
//
// Waiting for a checkpoint without any message would need no marks, but a job with other traffic
// might never have one.
//
// After a restore, timers and expiry wait for the rewound input in the same way; see [Replay].
package loading

import (
	"net/http"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// AnyIngress is the mark of a message whose cause is unknown. It delays every load.
const AnyIngress = ""

// Mark appends the mark of an ingress to a message's extensions.
func Mark(ext []byte, ingress string) []byte {
	return functions.AppendExt(ext, functions.TagLoading, []byte(ingress))
}

// Inherit appends the mark in the extensions of a cause, if there is one, to ext.
func Inherit(ext, cause []byte) []byte {
	if ingress := functions.Ext(cause, functions.TagLoading); ingress != nil {
		return functions.AppendExt(ext, functions.TagLoading, ingress)
	}
	return ext
}

// SameMark reports whether the extensions of two messages have the same mark, or both have none.
func SameMark(a, b []byte) bool {
	x, y := functions.Ext(a, functions.TagLoading), functions.Ext(b, functions.TagLoading)
	return (x == nil) == (y == nil) && string(x) == string(y)
}

// Topics returns checkpoint.Load.Topics for an ingress. Any setting of a registered kind may select
// more initial data. If it does not, the ingress reports at once that it is loaded.
func Topics(in *functions.Ingress) (sum uint64) {
	for i := range in.Topics {
		sum += functions.Hash([]byte(in.Topics[i].Topic + "\x00" + in.Topics[i].Pattern))
	}
	if in.Settings != nil {
		for name, value := range in.Settings.Values {
			sum += functions.Hash([]byte(name + "\x00" + value))
		}
	}
	return sum
}

// Resume returns the loads that still apply to a version of the job.
func Resume(loads checkpoint.Loads, job *functions.Job) checkpoint.Loads {
	return slices.DeleteFunc(slices.Clone(loads), func(load checkpoint.Load) bool {
		if load.Ingress == Backup {
			return load.Stage == checkpoint.LoadDone
		}
		replayed, pending := Replayed(load)
		return (!pending || replayed != KeptInput) && !slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool {
			return pending && in.ID == replayed || in.ID == load.Ingress && Topics(&in) == load.Topics
		})
	})
}

// Refusal returns the response to a request that must wait for one of the ingresses in after, or nil.
func Refusal(loads checkpoint.Loads, after []string) *router.Answer {
	if len(loads.Pending(after)) == 0 {
		return nil
	}
	return &router.Answer{Status: http.StatusServiceUnavailable, Problem: &router.Problem{
		Type: "job-loading", Title: "the job is loading its reference data", Status: http.StatusServiceUnavailable,
		Detail: "the request had no effect; retry later",
	}}
}

// Reason explains why an input is held.
func Reason(pending []string) string {
	return "it waits for the initial data of " + strings.Join(pending, ", ")
}
