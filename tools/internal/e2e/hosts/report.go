package main

import (
	"fmt"
	"log"
	"strings"
	"time"
)

const (
	rowFormat = "%-9s%-9s%-26s%-7s%-7s%-44s%s\n"
	// targetRatio is the goal for a pause, relative to the baseline's. It depends on the machine's
	// load, so exceeding it is reported but is no failure.
	targetRatio = 2.5
)

// report prints a row for each event.
type report struct {
	baseline     time.Duration // the longest pause of the last baseline event
	events       int
	failed, slow []string
}

func (r *report) add(t *trial, failure error) {
	if r.events == 0 {
		fmt.Printf(rowFormat, "ENDED", "ELECTION", "EVENT", "RESULT", "RATIO", "LONGEST PAUSE", "NOTES")
	}
	r.events++
	var longest time.Duration
	var pauses, notes []string
	for _, j := range t.loaded {
		longest = max(longest, t.pauses[j.name])
		pauses = append(pauses, fmt.Sprintf("%s %.1fs", j.name, t.pauses[j.name].Seconds()))
	}
	name, verdict, ratio := t.event.election+" "+t.event.name, "ok", "-"
	if failure != nil {
		verdict, r.failed = "FAIL", append(r.failed, name)
	} else if t.event.name == baseline {
		r.baseline = longest
	}
	if r.baseline > 0 && t.role != everyHost { // with no healthy host, the pause is the fault's duration
		times := float64(longest) / float64(r.baseline)
		ratio = fmt.Sprintf("%.1fx", times)
		if times > targetRatio {
			r.slow = append(r.slow, name)
		}
	}
	if t.firstLeader != "" && t.leaderChanged() {
		notes = append(notes, "new leader")
	}
	for status, count := range t.load.refusals {
		notes = append(notes, fmt.Sprintf("%d x %d", count, status))
	}
	if t.fault != "" {
		notes = append(notes, fmt.Sprintf("%.100s", t.fault))
	}
	fmt.Printf(rowFormat, time.Now().Format(time.TimeOnly), t.event.election, t.event.name, verdict, ratio, strings.Join(pauses, ", "), strings.Join(notes, "; "))
	if failure != nil {
		if t.load.example != "" {
			fmt.Println("    first error response, from", t.load.example)
		}
		fmt.Printf("    %s\n    see %s\n", strings.ReplaceAll(failure.Error(), "\n", "\n    "), t.logPath("*"))
	}
}

func (r *report) finish() error {
	if len(r.slow) > 0 {
		log.Printf("pauses over %vx that of %s: %s", targetRatio, baseline, strings.Join(r.slow, ", "))
	}
	if len(r.failed) > 0 {
		return fmt.Errorf("%d of %d events failed: %s", len(r.failed), r.events, strings.Join(r.failed, ", "))
	}
	log.Printf("all %d events passed", r.events)
	return nil
}
