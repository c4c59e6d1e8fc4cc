package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/weir-run/weir/internal/testenv/sse"
	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

const (
	subscribers, resultReaders = 12, 4
	subscriptionViewer         = "subscription value"
	// tickets bounds the idempotency keys of requests, because Weir stores each for a day.
	tickets = 200
)

// users are the application's HTTP clients.
type users struct {
	client
	model   *model.Model
	replies int // to takeTicket
}

// observe passes the response to a request to the model.
func (u *users) observe(ctx context.Context, kind, id string, r request) error {
	body, err := u.do(ctx, r)
	if err != nil {
		return err
	}
	return u.model.Observe(model.Result{Kind: kind, ID: id, Value: body})
}

// readResults checks the result of each finished order.
func (u *users) readResults(ctx context.Context, finished <-chan string) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case id := <-finished:
			if err := u.observe(ctx, model.OrderResult, id, request{path: shopPath + "order/" + id + "/result"}); err != nil {
				return err
			}
		}
	}
}

// takeTicket increments a counter. After all keys are used, it must get the stored replies.
func (u *users) takeTicket(ctx context.Context) error {
	want := fmt.Sprint(u.replies%tickets + 1)
	got, err := u.do(ctx, request{path: shopPath + "ticket/t", body: "1", header: map[string]string{"Idempotency-Key": want}})
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("wrong result: the request for ticket %s returned %q", want, got)
	}
	u.replies++
	return nil
}

// subscribe follows an account. Odd subscribers change servers regularly. Even ones keep a stream
// until it ends, so that a stream that silently stops is noticed. They always use the same server,
// because they would otherwise collect on the servers that faults spare, which looks like a leak.
func (u *users) subscribe(ctx context.Context, i int) error {
	account, lastID := accountName(i), ""
	u.model.Watch(subscriptionViewer, account)
	return every(ctx, pollInterval, func(ctx context.Context) error {
		server := u.cluster.nodes[i/2%len(u.cluster.nodes)].dataPlane
		if i%2 == 1 {
			server = u.dataURL()
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Duration(10+i)*time.Second)
			defer cancel()
		}
		url := server + shopPath + "account/" + account + "/get"
		stream, err := sse.Open(ctx, http.DefaultClient, url, "Authorization", "Bearer "+u.token, "Last-Event-ID", lastID)
		if err != nil {
			return checkStreamEnd(url, err)
		}
		defer stream.Close()
		for {
			event, err := stream.Value()
			if err != nil {
				return checkStreamEnd(url, err)
			}
			var state model.Account
			if err = json.Unmarshal([]byte(event.Data), &state); err == nil {
				err = u.model.View(subscriptionViewer, account, state)
			}
			if err != nil {
				return fmt.Errorf("%s: event %s after %s: %w", url, event.ID, lastID, err)
			}
			lastID = event.ID
		}
	})
}

var problemStatus = regexp.MustCompile(`"status": ?(\d+)`)

// checkStreamEnd returns an error if a subscription ended with a problem that no fault explains.
func checkStreamEnd(url string, cause error) error {
	if match := problemStatus.FindStringSubmatch(cause.Error()); match != nil && match[1] != "503" && match[1] != "408" {
		return fmt.Errorf("subscription to %s: %w", url, cause)
	}
	return nil
}
