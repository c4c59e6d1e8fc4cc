package wire

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// FeatureRegrouped is also in the record of a job whose savepoint has another number of key groups.
const FeatureRegrouped = "regrouped"

// FeaturePagedMaps covers two layouts of map entries: paged indexes, and the wide panes of sessions.
const FeaturePagedMaps = "paged-maps"

// FeatureSharedTransactions lets one lane write the records of several egresses. See
// functions.ConnectorKind.Transaction.
const FeatureSharedTransactions = "shared-transactions"

// FeatureWorkflowRepair means that a process can reset and purge runs, and read a run that was reset.
const FeatureWorkflowRepair = "workflow-repair"

// FeatureWorkflowAllow means that a process can allow the steps that a repair's plan lacks, and read such a run.
const FeatureWorkflowAllow = "workflow-allow"

// FeatureKeptRuns means that a process can read and move the runs that keep their code.
const FeatureKeptRuns = "kept-runs"

// FeatureRestore is also in the record of a job whose restore is not in a manifest yet.
const FeatureRestore = "restore"

// FeatureBackups is also in the record of a job that is restored from a backup, until it is confirmed.
const FeatureBackups = "backups"

// FeatureBackupReplay means that a process holds requests and calls after a restored backup.
const FeatureBackupReplay = "backup-replay"

// FeatureRestoreReport means that a process keeps refused requests refused in a replay, and reports
// its differences.
const FeatureRestoreReport = "restore-report"

// FeatureReread means that a process can try or force the reset of a workflow run. Earlier ones would
// carry out a dry run, and kill the run for a forced reset.
const FeatureReread = "workflow-reread"

// FeatureMove means that a process keeps the lanes of a job that has moved to another Kafka cluster.
const FeatureMove = "cluster-move"

// FeatureWindowTransfers means that a process can continue to move an oversized window to a kept firing,
// and knows that such a firing may be partial.
const FeatureWindowTransfers = "window-transfers"

// FeatureHistory means that a process can record, read and erase the history of keys.
const FeatureHistory = "history"

// feature is something that an older release would ignore or misread, and so give wrong results.
// Its name is sent in the handshake and stored in job records, so it never changes.
type feature struct {
	name   string
	used   func(*Version) bool             // optional
	stored func(*checkpoint.Manifest) bool // optional: data that outlives the version that wrote it
}

// features lists what this release supports in addition to levelOne. A new setting that changes a
// job's results needs a row. Autoscaling has none, because the results are the same without it.
var features = []feature{
	{name: "schema-options", used: anyTopic(usesSchemaOptions)},
	{name: "qualified-names", used: func(v *Version) bool { return qualified.Is(v.Job.Name) }},
	{name: featureStandby, used: func(v *Version) bool { return v.Job.Standby > 0 }},
	{name: "aligned-checkpoints", used: func(v *Version) bool { return v.Job.Checkpoints.AlignedTimeout > 0 }},
	{name: "at-most-once", used: anyEgress(func(e functions.Egress) bool { return e.Delivery == functions.AtMostOnce })},
	{name: FeatureRangeCompaction},
	{name: FeatureDrainCalls},
	{name: "http-max-body", used: func(v *Version) bool { return v.Job.HTTP.MaxBody > 0 }},
	{name: "http-policy", used: func(v *Version) bool { return !v.Job.HTTP.Empty() }},
	{name: "http-auth-options", used: func(v *Version) bool { return v.Job.HTTP.Auth.AudienceClaim != "" || v.Job.HTTP.Auth.KeysURL != "" }},
	{name: "job-calls", used: func(v *Version) bool {
		return len(v.Job.HTTP.Callers) > 0 || slices.ContainsFunc(v.Job.Services, func(s functions.Service) bool { return s.Job != "" })
	}},
	{name: "handler-targets", used: func(v *Version) bool { return v.Job.TargetsHandlers() }},
	{name: "time-unit", used: usesEventTimeUnit},
	{name: "csv-options", used: anyIngress(usesCSVOptions)},
	{name: "compatibility", used: func(v *Version) bool { return v.Job.SetsCompatibility() && v.InferredCompatibility == "" }},
	{name: "job-compatibility", used: func(v *Version) bool {
		return (v.Job.Compatibility == functions.Release020 || v.Job.Compatibility == functions.Release030) && v.InferredCompatibility == ""
	}},
	{name: "rules-0.6.0", used: func(v *Version) bool { return v.Job.HasRules(functions.Release060) }},
	{name: "rules-0.7.0", used: func(v *Version) bool { return v.Job.HasRules(functions.Release070) }},
	{name: "signatures", used: usesSignatureScheme},
	{name: "service-options", used: func(v *Version) bool {
		return slices.ContainsFunc(v.Job.Services, func(s functions.Service) bool { return s.ServiceOptions != functions.ServiceOptions{} })
	}},
	{name: "oauth-audience", used: usesOAuthAudience},
	{name: "load-order", used: func(v *Version) bool { return len(v.Job.Awaited()) > 0 }},
	{name: "kept-offsets", used: anyIngress(func(in functions.Ingress) bool { return len(in.KeepOffsetsOf) > 0 })},
	{name: "follow-clock", used: anyIngress(func(in functions.Ingress) bool { return in.Watermark.FollowClock })},
	abiFeature(abi.FeatureCalendarWindows),
	abiFeature(abi.FeatureWindowFinal),
	{
		name: abiFeature(abi.FeatureOrderedMessages).name, used: abiFeature(abi.FeatureOrderedMessages).used,
		stored: func(m *checkpoint.Manifest) bool { return m.EventTime != nil && m.EventTime.Ordered > 0 },
	},
	abiFeature(abi.FeatureWebAPIs),
	abiFeature(abi.FeatureIDs),
	abiFeature(abi.FeatureOrderedWorkflows),
	abiFeature(abi.FeatureCollectionMigrations),
	abiFeature(abi.Edition2.Feature()),
	abiFeature(abi.Edition3.Feature()),
	{name: "wide-sessions"}, // named by stored job records; FeaturePagedMaps guards the data
	{name: "workflows", used: func(v *Version) bool { // runs outlive the version that declared them
		return slices.ContainsFunc(v.Dictionary.States, func(s functions.StateKey) bool { return s.State == functions.WorkflowState }) ||
			anyFunction(func(f functions.FunctionSpec) bool { return f.Workflow != nil })(v)
	}},
	{name: FeatureWorkflowRepair},
	{name: "job-secret", stored: func(m *checkpoint.Manifest) bool { return m.Secret != nil }},
	{name: "run-code", stored: func(m *checkpoint.Manifest) bool { return len(m.Code) > 0 }},
	{name: FeatureKeptRuns, stored: func(m *checkpoint.Manifest) bool { // such runs outlast the rules
		return slices.ContainsFunc(m.Code, func(c checkpoint.RunCode) bool { return c.Version != 0 })
	}},
	{name: FeatureReread},
	{name: FeatureWorkflowAllow},
	{
		name: "runs-behind", used: func(v *Version) bool { return v.Job.Workflows.RunsBehind == functions.MoveRunsBehind },
		stored: func(m *checkpoint.Manifest) bool {
			return slices.ContainsFunc(m.Code, func(c checkpoint.RunCode) bool { return c.Due != 0 })
		},
	},
	{name: "schedule-overlap", used: func(v *Version) bool {
		return slices.ContainsFunc(v.Job.Schedules, func(s functions.Schedule) bool {
			return s.Overlap == functions.OverlapAllow || v.Job.SerializesRuns(&s)
		})
	}},
	{name: FeatureRestore},
	{name: FeatureBackups},
	{name: "input-replay", stored: func(m *checkpoint.Manifest) bool { return len(m.Replay.Files) > 0 }},
	{name: FeatureRestoreReport, stored: func(m *checkpoint.Manifest) bool {
		return m.Report.Matters() || m.Report.Open() && len(m.Replay.Files) > 0
	}},
	{name: FeatureBackupReplay, stored: func(m *checkpoint.Manifest) bool { return m.Report.HoldsCalls && m.Report.HoldsFor > 0 }},
	{name: "keep-input", used: func(v *Version) bool { return v.Job.RestorePoints.KeepInput }},
	{name: "omitted-requests", used: func(v *Version) bool { return len(v.Job.OmitRequests) > 0 }},
	// Tasks read the erasures only after a restore, and would refuse those from a savepoint.
	{name: "saved-erasures", stored: func(m *checkpoint.Manifest) bool { return m.Restored == erased.InheritedRestore }},
	{name: "remote-replies", used: func(v *Version) bool {
		return slices.ContainsFunc(v.Job.Endpoints(), func(e *functions.Endpoint) bool { return endpointurl.Replies(e.URL) })
	}},
	{name: "remote-handlers", used: func(v *Version) bool {
		return slices.ContainsFunc(v.Job.Endpoints(), func(e *functions.Endpoint) bool { return endpointurl.Extended(e.URL) })
	}},
	{name: "remote-types", used: func(v *Version) bool { return slices.ContainsFunc(v.Job.Endpoints(), (*functions.Endpoint).Described) }},
	{name: FeatureTrunks},
	{name: FeatureHealth},
	{name: FeatureYield},
	{name: FeatureDeparture},
	{name: FeatureUsage},
	{name: featureSubscriptions},
	{name: FeatureRegrouped, stored: deadletter.Displaced},
	{name: FeaturePagedMaps, stored: func(m *checkpoint.Manifest) bool { return m.PagedMaps }},
	{name: FeatureSharedTransactions, stored: (*checkpoint.Manifest).SharesOutput},
	{name: "stored-letters", used: func(v *Version) bool { return v.Job.StoreDeadLetters }},
	{name: "window-chains", stored: func(m *checkpoint.Manifest) bool {
		return m.EventTime != nil && slices.ContainsFunc(m.EventTime.Chains, checkpoint.Chain.Waits)
	}},
	{name: "late-records", stored: func(m *checkpoint.Manifest) bool { return deadletter.Sum(m.Letters).Late > 0 }},
	{name: FeatureMove, stored: func(m *checkpoint.Manifest) bool { return len(m.Moved) > 0 }},
	{name: FeatureWindowTransfers, stored: func(m *checkpoint.Manifest) bool { return m.WindowTransfers }},
	{name: FeatureHistory, used: func(v *Version) bool { return len(v.Job.History.Functions) > 0 }},
}

// numberedFeatures are announced as bits, because released peers refuse a hello with more names. Add
// each new feature at the end, and never move one.
var numberedFeatures = []string{
	FeatureBackups, FeatureDeparture, "rules-0.6.0", "kept-offsets", "omitted-requests", FeatureKeptRuns, FeatureRestoreReport,
	abiFeature(abi.FeatureIDs).name, abiFeature(abi.FeatureCollectionMigrations).name, FeatureUsage,
	"remote-handlers", "rules-0.7.0",
	abiFeature(abi.FeatureOrderedMessages).name,
	FeatureBackupReplay,
	FeatureMove,
	"runs-behind",
	FeatureReread,
	FeatureWindowTransfers,
	"remote-types",
	FeatureHistory,
}

// levelOne lists the features of the release that announces Peer.Level 1 and no names. It is frozen.
var levelOne = []feature{
	{name: "shadows", used: func(v *Version) bool { return v.Shadow != nil }},
	{name: "kafka-prefix", used: func(v *Version) bool { return v.Job.KafkaPrefix != "" }},
	{name: "upstream-jobs", used: func(v *Version) bool { return len(v.Job.After) > 0 }},
	{name: "webhooks", used: func(v *Version) bool { return len(v.Job.Webhooks) > 0 }},
	{name: "services", used: func(v *Version) bool { return len(v.Job.Services) > 0 }},
	{name: "secrets", used: func(v *Version) bool { return len(v.Job.Secrets) > 0 }},
	{name: "config", used: func(v *Version) bool { return len(v.Job.Config) > 0 }},
	{name: "request-headers", used: func(v *Version) bool { return len(v.Job.HTTP.RequestHeaders) > 0 }},
	{name: "egress-formats", used: anyEgress(func(e functions.Egress) bool { return e.Encoding != functions.Encoding{} })},
	{name: "file-and-redis-ingresses", used: anyIngress(func(in functions.Ingress) bool { return !in.Kafka() })},
	{name: "ingress-formats-and-expressions", used: anyTopic(func(t functions.IngressTopic) bool { return t.Decoding != functions.Decoding{} })},
	{name: "ingress-steps", used: anyTopic(func(t functions.IngressTopic) bool { return len(t.Steps) > 0 })},
	{name: "remote-functions", used: anyModule(func(m functions.Module) bool { return m.Remote() })},
	abiFeature(abi.FeatureHTTP), abiFeature(abi.FeatureEventTime), abiFeature(abi.FeatureSteps), abiFeature(abi.FeatureWindows),
	{name: "named-handlers", used: anyFunction(func(f functions.FunctionSpec) bool { return len(f.Handlers) > 0 })},
	{
		name: "event-time", used: anyFunction(func(f functions.FunctionSpec) bool { return f.EventTime != nil }),
		stored: func(m *checkpoint.Manifest) bool { return m.EventTime != nil },
	},
}

func abiFeature(name string) feature {
	return feature{name: "abi-" + name, used: anyModule(func(m functions.Module) bool {
		return m.Description != nil && slices.Contains(m.Description.Features, name)
	})}
}

func anyIngress(match func(functions.Ingress) bool) func(*Version) bool {
	return func(v *Version) bool { return slices.ContainsFunc(v.Job.Ingresses, match) }
}

func anyTopic(match func(functions.IngressTopic) bool) func(*Version) bool {
	return anyIngress(func(in functions.Ingress) bool { return slices.ContainsFunc(in.Topics, match) })
}

func anyEgress(match func(functions.Egress) bool) func(*Version) bool {
	return func(v *Version) bool { return slices.ContainsFunc(v.Job.Egresses, match) }
}

func anyModule(match func(functions.Module) bool) func(*Version) bool {
	return func(v *Version) bool { return slices.ContainsFunc(v.Job.Modules, match) }
}

func anyFunction(match func(functions.FunctionSpec) bool) func(*Version) bool {
	return anyModule(func(m functions.Module) bool {
		return m.Description != nil && slices.ContainsFunc(m.Description.Functions, match)
	})
}
