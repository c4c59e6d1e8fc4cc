// Package sse reads server-sent events in tests and benchmarks.
package sse

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// Event is an event, or a comment if Name is ":".
type Event struct{ Name, ID, Subscription, Data string }

// Stream is an open response.
type Stream struct {
	io.Closer
	lines *bufio.Reader
}

// Open subscribes to a URL. headers has names and values in turn.
func Open(ctx context.Context, client *http.Client, url string, headers ...string) (*Stream, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "text/event-stream")
	for ; len(headers) > 1; headers = headers[2:] {
		request.Header.Set(headers[0], headers[1])
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != "text/event-stream" {
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body) // only for the message
		return nil, fmt.Errorf("no event stream: %d %s", response.StatusCode, body)
	}
	return &Stream{response.Body, bufio.NewReaderSize(response.Body, 512)}, nil
}

// Next returns the next event or comment. A carriage return is an error, because browsers take it
// for the end of a line.
func (s *Stream) Next() (Event, error) {
	var data []string
	for e := (Event{Name: "message"}); ; {
		line, err := s.lines.ReadString('\n')
		if err != nil {
			return Event{}, err
		}
		switch name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); {
		case strings.Contains(line, "\r"):
			return Event{}, fmt.Errorf("carriage return in %q", line)
		case line[0] == ':':
			return Event{Name: ":"}, nil
		case name == "" && data != nil:
			e.Data = strings.Join(data, "\n")
			return e, nil
		case name == "data":
			data = append(data, value)
		case name == "event":
			e.Name = value
		case name == "id":
			e.ID = value
		case name == "subscription":
			e.Subscription = value
		}
	}
}

// Value returns the next event that has a value. An end or a failure is an error.
func (s *Stream) Value() (Event, error) {
	for {
		switch e, err := s.Next(); {
		case err != nil || e.Name == "message":
			return e, err
		case e.Name == "end" || e.Name == "failure":
			return e, fmt.Errorf("%s: %s", e.Name, e.Data)
		}
	}
}
