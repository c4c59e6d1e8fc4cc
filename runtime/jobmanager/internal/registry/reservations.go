package registry

import (
	"reflect"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// ReleaseLimit is how long the release of a reservation is retried. Its source may be gone permanently.
const ReleaseLimit = 7 * 24 * time.Hour

// Release is a reservation to remove, unless the job's current version uses it. It may be from a
// deleted job of the same name, whose tombstone this record replaces.
type Release struct {
	router.Reservation
	Since time.Time `json:"since"`
}

// Reservations returns those of the current version. reserver may be nil.
func (r *Record) Reservations(reserver router.Reserver) (all []router.Reservation) {
	v := r.Version(r.Current)
	if reserver == nil || v == nil || v.Shadow != nil || r.Unconfirmed != nil {
		return nil
	}
	for i := range v.Job.Ingresses {
		if in := &v.Job.Ingresses[i]; reserver.Reserves(in) {
			all = append(all, router.Reservation{Job: r.Name, JobUID: r.UID, Ingress: in.Settings})
		}
	}
	return all
}

// PlanReleases adds the reservations that only one of two lists has. Those of the next version count
// too, because it may be reverted after it has made them.
func (r *Record) PlanReleases(before, next []router.Reservation) {
	for _, reservation := range slices.Concat(before, next) {
		same := func(other router.Reservation) bool { return reflect.DeepEqual(reservation, other) }
		if !slices.ContainsFunc(before, same) || !slices.ContainsFunc(next, same) {
			r.Releases = append(slices.Clip(r.Releases), Release{reservation, time.Now()})
		}
	}
}

// Successor returns the current ingress that may still use the reservation, or nil.
func (r Release) Successor(current []router.Reservation) *functions.ConnectorSettings {
	for _, c := range current {
		if c.JobUID == r.JobUID && c.Ingress.ID == r.Ingress.ID && c.Ingress.Kind == r.Ingress.Kind {
			return c.Ingress
		}
	}
	return nil
}
