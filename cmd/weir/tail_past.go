package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// printPast prints the history of a key, oldest entry first.
func (t *tail) printPast(ctx context.Context, function functions.TypeName, key string) error {
	api, err := t.shell.api()
	if err != nil {
		return err
	}
	if t.job, err = api.JobOf(ctx, t.job, function); err != nil {
		return err
	}
	var past jobmanager.KeyHistory
	query := apiclient.Query("function", function.String(), "key", key, "at", t.at)
	if err := api.Call(ctx, http.MethodGet, apiclient.Path("v1", "jobs", t.job, "key-history")+query, nil, &past); err != nil {
		return err
	}
	if err := t.explain(&past); err != nil {
		return err
	}
	for _, entry := range lastInvocations(past.Entries, t.limit) {
		switch t.shell.output {
		case "json":
			err = json.NewEncoder(t.shell.out).Encode(entry)
		case "yaml":
			err = t.shell.show([]jobmanager.HistoryEntry{entry}, nil)
		default:
			_, err = fmt.Fprint(t.shell.out, historyText(&entry))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// explain writes to standard error what a history lacks. It is an error if there can be no entries.
func (t *tail) explain(past *jobmanager.KeyHistory) error {
	switch {
	case past.Recording || len(past.Entries) > 0:
	case past.Setup != "":
		return fmt.Errorf("%s has no history; add this to module.yaml and deploy the job:\n%s", past.Function, strings.TrimSpace(past.Setup))
	case past.Unsupported != "":
		return fmt.Errorf("%s: %s", past.Function, past.Unsupported)
	default:
		return fmt.Errorf("%s had no history at checkpoint %d; omit --at, or choose a later one", past.Function, past.Checkpoint)
	}
	if len(past.Entries) == 0 {
		_, _ = fmt.Fprintf(t.shell.err, "%s has no entries as of checkpoint %d.\n", escaped(addressText(&past.KeyAddress)), past.Checkpoint) // only a notice
	} else if past.ValuesHidden {
		t.shell.warn("values, logs and error texts need the role deployer")
	}
	return nil
}

// lastInvocations returns the end of a history with limit invocations, or all of it if limit is 0.
func lastInvocations(entries []jobmanager.HistoryEntry, limit uint) []jobmanager.HistoryEntry {
	for i := len(entries) - 1; i >= 0 && limit > 0; i-- {
		if entries[i].Invocation == nil {
			continue
		}
		if limit--; limit == 0 {
			return entries[i:]
		}
	}
	return entries
}

func historyText(e *jobmanager.HistoryEntry) string {
	if e.Kind == "gap" { // its own time is not known
		return "gap: " + escaped(e.Text) + "\n"
	}
	if e.Invocation == nil {
		text := fmt.Sprintf("%s  %s: %s", clock(e.Time), e.Kind, escaped(e.Text))
		if e.Undo != 0 {
			text += fmt.Sprintf(" Read it with --at %d.", e.Undo)
		}
		return text + "\n"
	}
	notes := fmt.Sprintf("version %d", e.Version)
	if e.Count > 1 {
		notes += fmt.Sprintf(", failed %d times since %s", e.Count, clock(e.Time))
	} else if e.Outcome != "succeeded" {
		notes += ", " + e.Outcome
	}
	if e.Replayed {
		notes += ", replayed"
	}
	text := annotatedText(e.Invocation, notes)
	if e.Cut {
		text += "  gap     the entry was cut at the size limit\n"
	}
	return text
}
