package kubeapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

const (
	// watchTime is how long the API server keeps a watch open.
	watchTime = 5 * time.Minute
	pageItems = "250"
	pageTime  = time.Minute
)

// Follow lists the objects of a resource and then watches them, until ctx is done or a request
// fails. It calls listed once, and then changed for each event.
func (c *Client) Follow(ctx context.Context, r Resource, listed func([]json.RawMessage), changed func(object json.RawMessage, deleted bool)) error {
	var all []json.RawMessage
	var p page
	for more := true; more; more = p.Metadata.Continue != "" {
		var err error
		if p, err = c.page(ctx, r, p.Metadata.Continue); err != nil {
			return fmt.Errorf("list %s: %w", r, err)
		}
		all = append(all, p.Items...)
	}
	listed(all)
	for version := p.Metadata.ResourceVersion; ; {
		pause := time.After(time.Second) // in case a proxy ends each watch at once
		if err := c.watch(ctx, r, &version, changed); err != nil {
			return fmt.Errorf("watch %s: %w", r, err)
		}
		select {
		case <-pause:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

type page struct {
	Metadata struct{ Continue, ResourceVersion string }
	Items    []json.RawMessage
}

// page has no size limit, so that large objects cannot hide the others.
func (c *Client) page(ctx context.Context, r Resource, token string) (p page, _ error) {
	ctx, cancel := context.WithTimeout(ctx, pageTime)
	defer cancel()
	body, err := c.open(ctx, http.MethodGet, r, "?limit="+pageItems+"&continue="+url.QueryEscape(token), nil)
	if err != nil {
		return p, err
	}
	defer body.Close()
	err = json.NewDecoder(body).Decode(&p)
	return p, err
}

// watch reports the events after a resource version, which it advances, until the server ends the watch.
func (c *Client) watch(ctx context.Context, r Resource, version *string, changed func(json.RawMessage, bool)) error {
	ctx, cancel := context.WithTimeout(ctx, watchTime+requestTimeout)
	defer cancel()
	query := fmt.Sprintf("?watch=true&allowWatchBookmarks=true&timeoutSeconds=%d&resourceVersion=%s", watchTime/time.Second, url.QueryEscape(*version))
	body, err := c.open(ctx, http.MethodGet, r, query, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	for decoder := json.NewDecoder(body); ; {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		var object struct {
			Metadata Metadata
			Code     int // of an error
			Message  string
		}
		if err := decoder.Decode(&event); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := json.Unmarshal(event.Object, &object); err != nil {
			return err
		}
		switch event.Type {
		case "ERROR": // such as 410, if the version has expired
			return &statusError{code: object.Code, Message: object.Message}
		case "ADDED", "MODIFIED", "DELETED":
			changed(event.Object, event.Type == "DELETED")
		}
		*version = object.Metadata.ResourceVersion
	}
}
