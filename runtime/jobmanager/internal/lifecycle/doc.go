// Package lifecycle defines the states of a job and its restart strategies.
package lifecycle
