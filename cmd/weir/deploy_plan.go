package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/offsetplan"
)

// changeRows returns a label and a text for each change. Added or removed parts of one kind share a row.
func changeRows(changes []deployplan.Change) (rows [][2]string) {
	shared := map[[2]string]int{}
	for _, c := range changes {
		group, name := [2]string{c.Action, c.Kind}, printable(c.Name)
		at, started := shared[group]
		switch {
		case c.Action == deployplan.Changed || c.Kind == "setting":
			rows = append(rows, [2]string{c.Action, c.Kind + " " + name + settingText(&c)})
		case started:
			rows[at][1] += ", " + name
		default:
			shared[group] = len(rows)
			rows = append(rows, [2]string{c.Action, c.Kind + " " + name})
		}
	}
	return rows
}

func settingText(c *deployplan.Change) (text string) {
	side := func(value string) string {
		if c.Setting == "digest" && value != "" {
			return shortDigest(value)
		}
		return printable(cmp.Or(value, "(none)"))
	}
	if c.Setting != "" {
		text = ", " + printable(c.Setting)
	}
	switch {
	case c.Hidden:
		return text
	case c.Action == deployplan.Changed:
		return text + ": " + side(c.From) + " -> " + side(c.To)
	}
	return text + ": " + side(c.From+c.To)
}

// planRows prints a plan except for its AllWarnings. p is nil if the server is of an older release.
func planRows(t *table, p *deployplan.Plan) {
	if p == nil {
		return
	}
	for _, a := range p.Artifacts {
		t.row("module", printable(a.Reference))
	}
	for _, row := range changeRows(p.Changes) {
		t.row(row[0], row[1])
	}
	switch {
	case p.Restarts:
		t.row("restart", "yes")
	case p.Previous != 0 && len(p.Changes) > 0:
		t.row("restart", "no")
	}
	for _, note := range p.Notes {
		t.row("note", note)
	}
	for _, r := range p.Offsets {
		t.row("offset", fmt.Sprintf("%s %s: %s", r.Ingress, r.Name(), movedOffset(&r)))
	}
	for _, value := range p.Conversions {
		t.row("migrates", value)
	}
	for _, run := range p.StayingExamples {
		t.row("stays", run)
	}
	var passed []string
	for _, note := range p.Checked {
		if text, warns := strings.CutPrefix(note, "warning: "); warns {
			t.row("warning", text)
		} else {
			passed = append(passed, note)
		}
	}
	if len(passed) > 0 {
		t.row("checked", strings.Join(passed, ", "))
	}
}

// showRefusedPlan prints the plan that an error carries, if any.
func (s *shell) showRefusedPlan(err error) {
	if refusal, ok := errors.AsType[*deployplan.Refusal](err); ok {
		s.warn(refusal.Plan.AllWarnings()...)
		// The refusal is the error to report, even if the output fails too.
		_ = s.show(map[string]any{"deploymentPlan": refusal.Plan}, func(t *table) { planRows(t, refusal.Plan) })
	}
}

// moveFlags adds the flags with which a command moves a job to another Kafka cluster.
func moveFlags(cmd *cobra.Command, m *offsetplan.Move) {
	cmd.Flags().StringVar(&m.To, "move-to", "", "continue on the Kafka cluster with this ID, and keep the state")
	cmd.Flags().StringVar(&m.StartFrom, "start-from", "", "with --move-to: group (the consumer group's offsets), latest, earliest, a time, or TOPIC/PARTITION=OFFSET,...")
	cmd.Flags().StringVar(&m.RenameTopics, "rename-topics", "", "with --move-to, the topics that have other names there: OLD=NEW,...")
}

func movedOffset(r *offsetplan.Row) string {
	if r.New == nil {
		return fmt.Sprintf("was %s, and is not read in the new cluster", offsetText(r.Position))
	}
	return fmt.Sprintf("was %s, continues at %d; the new log has %d to %d", offsetText(r.Position), *r.New, *r.Start, *r.End)
}
