package corpus

import "slices"

// reasons lists every accepted difference from a release. Keep each as narrow as its cause.
var reasons = []reason{
	{"0.3.0", ``, restored, "0.3.0 refused rows and filters that 0.2.0 accepted. They have their old results, with a warning."},
	{"0.2.0", ``, added, "0.3.0 accepts more: mixed arithmetic, long keys, further time formats and named union branches."},
	{"0.2.0", `^(csv|avro|debezium\(double\)) .*( / |type\()`, chosen, "Whole doubles are not integers since 0.3.0. There is a warning."},
	{"0.2.0", `^(read|write) avro (\{"type":)?"bytes"`, chosen, `The schema "bytes" has no length prefix since 0.3.0. A reader warns about one.`},
	{"0.2.0", `^file (thousands|both marks)`, unpinned, "0.2.0 read 1.250 as a fraction even next to decimal commas."},
	{"0.2.0", `^digits key`, chosen, "0.2.0 rounded long numbers in keys."},
	{"0.2.0", `^digits key: string`, corrected(6), "0.2.0 gave different IDs beyond 64 bits the same key."},
	{"0.2.0", `^csv filter: value.s == 200 #`, unpinned, "No row can pass this filter, so the deployment is refused."},
	{"0.2.0", `^debezium\(int32Date\) eventTime: value.after.c #`, corrected(0), "0.2.0 took the days of a DATE column for milliseconds."},
	{"0.2.0", `^read avro "string"`, corrected(3), "0.2.0 silently replaced invalid UTF-8."},
	{"0.2.0", `^write avro \["(float|double)",`, corrected(1, 2), "0.2.0 took a union branch that rounded the number."},
	{"0.2.0", `^write avro twin records`, unpinned, "0.2.0 wrote both kinds of record as the first."},
	{"0.3.0", ` eventTime: value.a / value.b \* 1000 #`, added, "A time that looks like seconds is accepted, also from arithmetic that 0.2.0 lacked."},
	{"0.3.0", `^csv filter: value.s != true #`, func(d difference) bool { return d.pinned && d.now == failed }, `The filter deploys, and the text "true" fails it.`},
	{"0.3.0", ` eventTime: `, func(d difference) bool { return added(d) && slices.Contains([]string{"k@0", "k@171455760012"}, d.now) },
		"0.3.0 refused a time between -1 and 0, and digits with a plus sign."},
}

func isError(outcome string) bool { return outcome == failed || outcome == refused }

// restored matches an error of 0.3.0 that has the outcome of 0.2.0 again.
func restored(d difference) bool {
	return (d.was["0.3.0"] == refused || d.was["0.3.0"] == failed && !d.pinned) && d.now == d.was["0.2.0"]
}

// added matches an error that has become a result.
func added(d difference) bool { return isError(d.was[d.release]) && !isError(d.now) }

// chosen matches a result of 0.3.0 in a job that has not asked for an earlier one.
func chosen(d difference) bool { return unpinned(d) && !isError(d.now) }

// unpinned is like chosen, but also matches an error.
func unpinned(d difference) bool { return !d.pinned && d.now == d.was["0.3.0"] }

// corrected matches the outcome of 0.3.0 in some rows, whatever the job asks for.
func corrected(rows ...int) func(difference) bool {
	return func(d difference) bool { return d.now == d.was["0.3.0"] && slices.Contains(rows, d.row) }
}
