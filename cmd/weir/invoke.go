package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
)

func invokeCommand(s *shell) *cobra.Command {
	var in apiclient.Invocation
	var caller callerFlags
	cmd := &cobra.Command{
		Use:   "invoke NAMESPACE/FUNCTION KEY [BODY]",
		Short: "Call a function and print its reply",
		Long: `Calls a function over HTTP, and prints the reply after the call's effects are committed. A BODY of -
is read from standard input. If the job is starting or recovering, the command retries until
--timeout. To call a named handler, append it to the function, as in 'shop/order#cancel'.`,
		Example: `  weir invoke example/counter ann 3
  echo '{"add":2}' | weir invoke example/counter ann -`,
		Args:              arguments(2, 3),
		ValidArgsFunction: s.completeFunctions,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, handler, _ := strings.Cut(args[0], "#")
			function, err := functions.ParseTypeName(name)
			if err != nil {
				return usererr.Usagef("%v", err)
			}
			if in.Tenant = cmp.Or(in.Tenant, s.login.namespace); s.login.namespace != "" && in.Tenant != s.login.namespace {
				return usererr.Usagef("--tenant and --namespace name different namespaces; pass only one")
			}
			in.Function, in.Handler, in.Key = function, handler, args[1]
			if _, err := functions.ParseTypeName(in.ValueType); err != nil && in.ValueType != "" {
				return usererr.Usagef("--type: %v", err)
			}
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			if len(args) == 3 {
				if in.Body, err = s.argument(ctx, args[2]); err != nil {
					return err
				}
			}
			api, err := s.api()
			if err != nil {
				return err
			}
			if err := caller.apply(ctx, api, &in); err != nil {
				return err
			}
			s.warn(unlistedHeaders(ctx, *api, &in)...)
			var got apiclient.Reply
			err = s.withProgress("waiting for the reply of "+args[0], func() error {
				got, err = invokeInOwnNamespace(ctx, api, s.timeout, in)
				return err
			})
			if err != nil {
				return err
			}
			return showReply(s, got, in.ExactFuel)
		},
	}
	cmd.Flags().StringVar(&in.Tenant, "tenant", "", "namespace of the job (default: \"default\", or the token's only namespace)")
	cmd.Flags().StringVar(&in.IdempotencyKey, "idempotency-key", "", "run calls with the same idempotency key only once")
	cmd.Flags().StringVar(&in.ValueType, "type", "", "value type of BODY for a remote function, such as example/GreetRequest")
	cmd.Flags().BoolVar(&in.Async, "async", false, "return when the call is durable, without waiting for the reply")
	cmd.Flags().BoolVarP(&in.ExactFuel, "verbose", "v", false, "also print the commit epoch and the fuel used")
	caller.register(cmd)
	acceptKeys(cmd)
	return cmd
}

// callerFlags set the method, headers and end user of an invocation.
type callerFlags struct {
	method, user    string
	headers, claims []string
}

func (f *callerFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.method, "method", "X", http.MethodPost, "POST, PUT, PATCH, DELETE or GET")
	cmd.Flags().StringArrayVarP(&f.headers, "header", "H", nil, "request header as `'NAME: VALUE'`; repeatable")
	cmd.Flags().StringVar(&f.user, "user", "", "call as the end user with this subject, with a test token from weir dev")
	cmd.Flags().StringArrayVar(&f.claims, "claim", nil, claimUsage)
}

func (f *callerFlags) apply(ctx context.Context, api *apiclient.Client, in *apiclient.Invocation) error {
	in.Method, in.Header = strings.ToUpper(f.method), http.Header{}
	for _, header := range f.headers {
		name, value, ok := strings.Cut(header, ":")
		if !ok { // not quoted, because it may be a token
			return usererr.Usagef("--header needs a colon, as in 'X-User: ann'")
		}
		if err := functions.CheckHeader(name, value); err != nil {
			return usererr.Usagef("--header: %v", err)
		}
		in.Header.Add(name, strings.TrimSpace(value))
	}
	switch {
	case f.user == "" && len(f.claims) > 0:
		return usererr.Usagef("--claim needs --user")
	case f.user == "":
		return nil
	case in.Header["Authorization"] != nil:
		return usererr.Usagef("pass either --user or an Authorization header")
	}
	return signInTestUser(ctx, *api, in, f.user, f.claims)
}

// unlistedHeaders returns a warning for each header that neither Weir nor the function will read. It
// returns none if the caller cannot read the job's settings.
func unlistedHeaders(ctx context.Context, api apiclient.Client, in *apiclient.Invocation) (warnings []string) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(in.Header)), func(name string) bool {
		return slices.Contains([]string{"Accept", "Authorization", "Content-Type", "Idempotency-Key", "Origin", "Prefer", "Traceparent", "Tracestate"}, name)
	})
	if len(names) == 0 {
		return nil
	}
	api.Namespace = cmp.Or(in.Tenant, api.Namespace)
	job, err := api.JobOf(ctx, "", in.Function)
	if err != nil {
		return nil
	}
	spec, err := api.CurrentSpec(ctx, job)
	if err != nil {
		return nil
	}
	for _, name := range names {
		if !slices.Contains(spec.HTTP.RequestHeaders, strings.ToLower(name)) {
			warnings = append(warnings, fmt.Sprintf("the function does not get header %s; add it to http.requestHeaders of job %s", name, job))
		}
	}
	return warnings
}

// invokeInOwnNamespace makes a call. If the call names no namespace and the token may not use the
// default one, it goes to the token's only namespace.
func invokeInOwnNamespace(ctx context.Context, api *apiclient.Client, timeout time.Duration, in apiclient.Invocation) (apiclient.Reply, error) {
	reply, err := api.Invoke(ctx, timeout, &in)
	refused, ok := errors.AsType[*router.Problem](err)
	if !ok || refused.Type != "forbidden" || in.Tenant != "" || in.Header["Authorization"] != nil {
		return reply, err
	}
	var caller access.Principal
	if api.Call(ctx, http.MethodGet, "/v1/whoami", nil, &caller) != nil || caller.Can(access.Invoker, "default") {
		return reply, err
	}
	switch own := caller.Namespaces(access.Invoker); {
	case len(own) == 1:
		in.Tenant = own[0]
		return api.Invoke(ctx, timeout, &in)
	case len(own) > 1:
		refused.Detail += "\nchoose a namespace with --tenant: " + strings.Join(own, ", ")
	}
	return reply, err
}

// showReply prints the bytes of a reply as they are; a line ends behind them. What else there is to tell goes elsewhere.
func showReply(s *shell, got apiclient.Reply, verbose bool) error {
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
