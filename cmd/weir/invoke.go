package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/router"
)

// invocation is what weir invoke was told.
type invocation struct {
	function    functions.TypeName
	key         string
	body        []byte
	tenant      string
	idempotency string
	async       bool
	verbose     bool
}

// reply is what weir invoke shows.
type reply struct {
	Status int    `json:"status"`
	Epoch  uint64 `json:"epoch,omitempty"`
	Fuel   int64  `json:"fuel,omitempty"`
	Body   string `json:"body,omitempty"`
}

func (s *shell) invoke() *cobra.Command {
	var in invocation
	cmd := &cobra.Command{
		Use:   "invoke NAMESPACE/FUNCTION KEY [BODY]",
		Short: "Call a function and print its reply",
		Long: `Calls a function over HTTP, and prints the reply after the call's effects are committed. A BODY of -
is read from standard input. If the job is starting or recovering, the command retries until
--timeout.`,
		Example: `  weir invoke example/counter ann 3
  echo '{"add":2}' | weir invoke example/counter ann -`,
		Args:              arguments(2, 3),
		ValidArgsFunction: s.completeFunctions,
		RunE: func(cmd *cobra.Command, args []string) error {
			function, err := functions.ParseTypeName(args[0])
			if err != nil {
				return usererr.Usagef("%v", err)
			}
			in.function, in.key = function, args[1]
			ctx, cancel := s.bounded(cmd)
			defer cancel()
			if len(args) == 3 {
				if in.body, err = s.argument(ctx, args[2]); err != nil {
					return err
				}
			}
			api, err := s.api()
			if err != nil {
				return err
			}
			var got reply
			err = s.during("waiting for the reply of "+args[0], func() error {
				got, err = api.invokeRunning(ctx, s.timeout, &in)
				return err
			})
			if err != nil {
				return err
			}
			return s.showReply(got, in.verbose)
		},
	}
	cmd.Flags().StringVar(&in.tenant, "tenant", "", "namespace of the job, if it is not the default one")
	cmd.Flags().StringVar(&in.idempotency, "idempotency-key", "", "run calls with the same idempotency key only once")
	cmd.Flags().BoolVar(&in.async, "async", false, "return when the call is durable, without waiting for the reply")
	cmd.Flags().BoolVarP(&in.verbose, "verbose", "v", false, "also print the commit epoch and the fuel used")
	acceptKeys(cmd)
	return cmd
}

// showReply prints the bytes of a reply as they are; a line ends behind them. What else there is to tell goes elsewhere.
func (s *shell) showReply(got reply, verbose bool) error {
	if s.output != "table" {
		return s.show(got, nil)
	}
	if verbose {
		fmt.Fprintf(s.err, "status %d, epoch %d, %d units of fuel\n", got.Status, got.Epoch, got.Fuel) // the reply counts, not this
	}
	if got.Body != "" && got.Body[len(got.Body)-1] != '\n' {
		got.Body += "\n"
	}
	if _, err := io.WriteString(s.out, got.Body); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// invokeInterval is how often a call is sent that is refused as its job does not run: what the refusal's Retry-After says.
const invokeInterval = time.Second

// invokeRunning calls a function once its job runs: before that a call is refused, and nothing of it happens.
func (c *client) invokeRunning(ctx context.Context, limit time.Duration, in *invocation) (got reply, err error) {
	var refused *router.Problem
	err = poll(ctx, limit, invokeInterval, func() (bool, error) {
		refused = nil
		got, err = c.invoke(ctx, in)
		if errors.As(err, &refused) && (refused.Type == "job-not-running" || refused.Type == "starting") {
			return false, nil
		}
		return true, err
	})
	if refused != nil && errors.Is(err, context.DeadlineExceeded) {
		f := problemFailure(refused)
		f.Code, f.Message = usererr.ExitTimeout, "timed out: "+f.Message
		return got, f
	}
	return got, err
}

func (c *client) invoke(ctx context.Context, in *invocation) (reply, error) {
	path := route("in", in.function.Namespace, in.function.Name, in.key)
	if in.tenant != "" {
		path = route("n", in.tenant) + path
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+path, bytes.NewReader(in.body))
	if err != nil {
		return reply{}, fmt.Errorf("make request: %w", err)
	}
	if in.idempotency != "" {
		request.Header.Set("Idempotency-Key", in.idempotency)
	}
	var preferences []string
	if in.async {
		preferences = append(preferences, "respond-async")
	}
	if in.verbose {
		preferences = append(preferences, "exact-fuel")
	}
	if preferences != nil {
		request.Header.Set("Prefer", strings.Join(preferences, ", "))
	}
	response, err := c.exchange(request)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	if err != nil {
		return reply{}, c.unreachable(ctx, err)
	}
	// A server without the headers is none of an error: they are for information.
	epoch, _ := strconv.ParseUint(response.Header.Get("Weir-Epoch"), 10, 64)
	fuel, _ := strconv.ParseInt(response.Header.Get("Weir-Fuel"), 10, 64)
	return reply{Status: response.StatusCode, Epoch: epoch, Fuel: fuel, Body: string(text)}, nil
}
