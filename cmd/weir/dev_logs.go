package main

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// followLogs prints a job's log lines and failures in the background.
func (d *developer) followLogs(ctx context.Context, job string) {
	ctx = d.logs.restart(ctx)
	d.logs.Go(func() {
		for ctx.Err() == nil {
			d.printLogs(ctx, job)
			select { // the job was deleted, and the next save creates it again
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	})
}

func (d *developer) printLogs(ctx context.Context, job string) {
	response, err := d.api.Open(ctx, http.MethodGet, apiclient.Path("v1", "jobs", job, "logs")+"?follow=true", nil, nil)
	if err != nil {
		return
	}
	defer response.Body.Close() // it was only read
	for lines := json.NewDecoder(response.Body); ; {
		var line jobmanager.LogLine
		if lines.Decode(&line) != nil {
			return
		}
		d.print(line.Level, logOrigin(&line)+printable(line.Text))
	}
}
