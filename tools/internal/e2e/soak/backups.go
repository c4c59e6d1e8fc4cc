package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/shared/backup"
)

// backupFlags keep the last backup from before the end of the input until the final checks are done.
var backupFlags = []string{"--backup-interval", "1m", "--backup-keep", "10"}

// backups verifies the scheduled backups, and restores the last one.
type backups struct {
	cluster  *cluster
	verified []backup.Backup // oldest first
	replayed int             // payments
}

// verifyNew verifies the backups that have finished since the last call. Faults may leave one partial
// or unfinished, but never damaged.
func (b *backups) verifyNew(ctx context.Context) error {
	var all []backup.Backup
	if err := b.cluster.admin.decode(ctx, request{path: "/v1/backups"}, &all); err != nil {
		return err
	}
	for _, listed := range all {
		if listed.State == backup.Unfinished || slices.ContainsFunc(b.verified, func(v backup.Backup) bool { return v.Name == listed.Name }) {
			continue
		}
		var verified backup.Backup
		if err := b.cluster.admin.decode(ctx, request{path: "/v1/backups/" + listed.Name + ":verify", body: "{}"}, &verified); err != nil {
			return err
		}
		log.Printf("  backup %s has %d jobs, and lacks %d", verified.Name, len(verified.Jobs), len(verified.Failed))
		b.verified = append(b.verified, verified)
	}
	return nil
}

// last returns the last backup that saved the application before a time.
func (b *backups) last(before time.Time) (backup.Backup, error) {
	for _, v := range slices.Backward(b.verified) {
		if slices.ContainsFunc(v.Jobs, func(j backup.SavedJob) bool { return j.Name == "shop" && j.Time.Before(before) }) {
			return v, nil
		}
	}
	return backup.Backup{}, fmt.Errorf("none of %d backups has saved the application under load", len(b.verified))
}

// restore replaces the cluster with an empty one, and restores a backup. The application must start
// from a state that it had, and reach want again. Its client's token comes from the backup.
func (b *backups) restore(ctx context.Context, saved backup.Backup, app *application, want state) error {
	log.Print("restoring backup ", saved.Name, " into a new cluster")
	if err := b.cluster.startWeir(ctx, b.cluster.path("restored")); err != nil {
		return err
	}
	admin := b.cluster.admin
	if _, err := admin.command(ctx, "backups restore "+saved.Name); err != nil {
		return err
	}
	start, err := readState(ctx, app.client)
	if err != nil {
		return err
	}
	b.replayed = app.model.Totals()["payment"]
	for name, account := range start.accounts {
		if err := app.model.View("restored account state", name, account); err != nil {
			return err
		}
		b.replayed -= int(account.Count)
	}
	if len(start.accounts) != accounts {
		return fmt.Errorf("the backup has %d accounts, want %d", len(start.accounts), accounts)
	}
	for _, jobs := range []string{"shop", ""} { // a job that is not named would hold its calls
		if _, err := admin.command(ctx, "backups resume --original-gone --new-snapshot --accept-repeats "+jobs); err != nil {
			return err
		}
	}
	err = eventually(ctx, func() error {
		got, err := readState(ctx, app.client)
		if err != nil {
			return err
		}
		return got.sameAs(want)
	})
	if err != nil {
		return err
	}
	return inOrder(ctx, app.checkStatus, b.cluster.checkProcesses)
}
