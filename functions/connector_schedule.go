package functions

import "time"

// ScheduleKind declares weir.v1/schedule.
var ScheduleKind = &ConnectorKind{
	Name: kindSchedule, Role: scheduleRole, read: (*parsing).schedule, check: checkSchedule,
	Doc:  "Invokes a function [at set times](../inputs.md#schedules).",
	Uses: func(Connector, *Dependencies) {},
}

// Schedule sends one message to one address each time that it is due (kind weir.v1/schedule).
type Schedule struct {
	ID        string        `json:"id"`
	Schedule  string        `json:"schedule"` // see ParseTimetable
	TimeZone  string        `json:"timeZone"` // of the IANA database; UTC
	Target    TypeName      `json:"target"`
	Key       string        `json:"key"`             // of the address; the id of the schedule
	Value     string        `json:"value,omitempty"` // empty: JSON that names the schedule and the time
	ValueType string        `json:"valueType,omitempty"`
	Jitter    time.Duration `json:"jitter"` // bound of a delay that each schedule has of its own
	Missed    MissedPolicy  `json:"missed"`
	MaxMissed int           `json:"maxMissed"` // of MissedAll; 100
	Overlap   OverlapPolicy `json:"overlap"`
	// Handler is a named handler of Target, or empty for the default one.
	Handler string `json:"handler,omitempty"`
}

// MissedPolicy says what becomes of runs that were due while the job did not run.
type MissedPolicy string

const (
	MissedOnce MissedPolicy = "once" // the default: the last one is made up for
	MissedSkip MissedPolicy = "skip" // none
	MissedAll  MissedPolicy = "all"  // the last MaxMissed, in order
)

// OverlapPolicy applies to a run that is due before the previous one has finished.
type OverlapPolicy string

const (
	OverlapQueue OverlapPolicy = "queue" // the default: it waits for its turn
	OverlapSkip  OverlapPolicy = "skip"
	OverlapAllow OverlapPolicy = "allow" // only for a workflow
)

const (
	defaultTimeZone  = "UTC"
	defaultMaxMissed = 100
	// maxMissed is more than a month of hourly runs: all of them come at once when the job is back.
	maxMissed = 1000
	// maxJitter spreads daily schedules over their day.
	maxJitter = 24 * time.Hour
	// maxScheduleValue is a value that a person writes; it is in every stored version of the job.
	maxScheduleValue = 64 << 10
)

// schedule reads the spec of weir.v1/schedule.
func (p *parsing) schedule(o *object) {
	s := Schedule{
		ID:       o.id("name the schedule, such as nightly"),
		Schedule: o.required("schedule", scheduleForms).doc("A cron expression or an interval.").text(""),
		TimeZone: o.field("timeZone").doc("An IANA name. The database is built in.").text(defaultTimeZone),
	}
	target := o.required("target", "set the function to invoke, such as reports/nightly").doc("The function type, with an optional `#handler`.")
	s.Target, s.Handler = target.receiver()
	s.Key = o.field("key").doc("The key. Default: `id`.").text(s.ID)
	s.Value = o.field("value").doc("The message, up to 64 KiB. Default: JSON with the schedule and the time.").text("")
	s.ValueType = o.field("valueType").doc("The type name of `value`.").text("")
	p.after(o, s.ID)
	s.Jitter = o.field("jitter").doc("The maximum delay, up to 24h. Each schedule uses one fixed offset within it.").duration(0)
	s.Missed = MissedPolicy(o.field("missed").
		doc("The policy for missed runs.", string(MissedOnce), string(MissedSkip), string(MissedAll)).text(string(MissedOnce)))
	s.MaxMissed = o.field("maxMissed").doc("The limit for `missed: all`, up to 1,000.").integer(defaultMaxMissed)
	s.Overlap = OverlapPolicy(o.field("overlap").
		doc("The policy for a run that is due [before the previous one has finished](sources.md#overlapping-runs).", string(OverlapQueue), string(OverlapSkip), string(OverlapAllow)).text(string(OverlapQueue)))
	o.done()
	p.job.Schedules = append(p.job.Schedules, s)
}

func checkSchedule(f *findings, path string, c Connector) {
	s := c.Schedule
	checkID(f, path+".id", "schedule", s.ID)
	if _, err := parseTimes(s.Schedule); err != nil {
		f.add(path+".schedule", scheduleForms, "schedule %q: %v", s.Schedule, err)
	}
	if _, err := parseZone(s.TimeZone); err != nil {
		f.add(path+".timeZone", "use an IANA time zone name, such as Europe/Berlin, or UTC", "%v", err)
	}
	checkType(f, path+".target", s.Target)
	if len(s.Key) == 0 || len(s.Key) > maxNameBytes {
		f.add(path+".key", "", "key has %d bytes; it must have 1 to %d", len(s.Key), maxNameBytes)
	}
	if len(s.Value) > maxScheduleValue {
		f.add(path+".value", "keep larger data in the function's state", "value has %d bytes; the limit is %d", len(s.Value), maxScheduleValue)
	}
	checkValueType(f, path, s.ValueType)
	if s.Jitter < 0 || s.Jitter > maxJitter {
		f.add(path+".jitter", "", "jitter %v is not between 0 and %v", s.Jitter, maxJitter)
	}
	oneOf(f, path+".missed", string(s.Missed), string(MissedOnce), string(MissedSkip), string(MissedAll))
	within(f, path+".maxMissed", int64(s.MaxMissed), 1, maxMissed)
	oneOf(f, path+".overlap", string(s.Overlap), string(OverlapQueue), string(OverlapSkip), string(OverlapAllow))
}
