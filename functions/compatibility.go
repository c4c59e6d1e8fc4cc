package functions

import (
	"cmp"
	"slices"
)

// The values of Decoding.Compatibility and Encoding.Compatibility. Each selects the results that
// expressions and formats had in that release.
const (
	Release020 = "0.2.0"
	Release030 = "0.3.0"
)

// Further values of Job.Compatibility. A job that names none has the rules of Release040.
const (
	Release040 = "0.4.0"
	Release060 = "0.6.0"
	Release070 = "0.7.0"
)

// jobReleases are the values of Job.Compatibility, oldest first.
var jobReleases = []string{Release020, Release030, Release040, Release060, Release070}

// HasRules reports whether the job runs under the rules of release or of a later one.
func (j *Job) HasRules(release string) bool {
	return slices.Index(jobReleases, cmp.Or(j.Compatibility, Release040)) >= slices.Index(jobReleases, release)
}

func compatibility(o *object) string {
	return o.field("compatibility").doc("Keeps the results that formats and expressions had in this release.", Release020, Release030).text("")
}

func checkCompatibility(f *findings, path, release string) {
	emptyOrOneOf(f, path+".compatibility", release, Release020, Release030)
}

// compatibilities returns the setting of each part of the job whose results it can affect.
func (j *Job) compatibilities() (settings []*string) {
	add := func(d *Decoding) {
		if *d != (Decoding{}) {
			settings = append(settings, &d.Compatibility)
		}
	}
	for i := range j.Ingresses {
		for k := range j.Ingresses[i].Topics {
			add(&j.Ingresses[i].Topics[k].Decoding)
		}
	}
	for i := range j.Webhooks {
		add(&j.Webhooks[i].Decoding)
	}
	for i := range j.Egresses {
		if out := &j.Egresses[i]; out.Format == FormatAvro {
			settings = append(settings, &out.Compatibility)
		}
	}
	return settings
}

// SetsCompatibility reports whether any part of the job selects the results of a release.
func (j *Job) SetsCompatibility() bool {
	return slices.ContainsFunc(j.compatibilities(), func(release *string) bool { return *release != "" })
}

// WithCompatibility returns a copy of the job in which release is the default of that setting.
func (j *Job) WithCompatibility(release string) *Job {
	c := *j
	c.Ingresses, c.Webhooks, c.Egresses = slices.Clone(j.Ingresses), slices.Clone(j.Webhooks), slices.Clone(j.Egresses)
	for i := range c.Ingresses {
		c.Ingresses[i].Topics = slices.Clone(c.Ingresses[i].Topics)
	}
	for _, setting := range c.compatibilities() {
		*setting = cmp.Or(*setting, release)
	}
	return &c
}
