package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

const claimUsage = "claim of the test user as `NAME=VALUE`, where VALUE is JSON or text; repeatable"

func testTokenCommand(s *shell) *cobra.Command {
	var claims []string
	var expires string
	cmd := &cobra.Command{
		Use: "test JOB SUBJECT", Short: "Print an end user's token for a job in weir dev", Args: arguments(2, 2),
		Long:              "The token has the issuer and audience of the job's http.auth. Only that job accepts it, and only on\nthis weir dev.",
		Example:           `  weir token test shop ann --claim 'roles=["admin"]'`,
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) (err error) {
			user := deploy.TestUser{Subject: args[1]}
			if expires == "never" {
				return usererr.Usagef("--expires: an end user's token must expire; use a lifetime such as 90d")
			}
			if user.Expires, err = expiryAfter(expires); err != nil {
				return err
			}
			token, err := issueTestToken(ctx, api, args[0], user, claims)
			if err != nil {
				return err
			}
			return s.show(token, func(t *table) { t.row(token.Token) })
		}),
	}
	cmd.Flags().StringArrayVar(&claims, "claim", nil, claimUsage)
	cmd.Flags().StringVar(&expires, "expires", "24h", "lifetime, such as 30s or 7d")
	return cmd
}

func issueTestToken(ctx context.Context, api *apiclient.Client, job string, user deploy.TestUser, claims []string) (token deploy.TestToken, err error) {
	user.Claims = map[string]json.RawMessage{}
	for _, claim := range claims {
		name, value, ok := strings.Cut(claim, "=")
		if !ok || name == "" || user.Claims[name] != nil {
			return token, usererr.Usagef(`--claim %q: give each claim once, as in role=admin or 'roles=["a","b"]'`, claim)
		}
		if user.Claims[name] = []byte(value); !json.Valid([]byte(value)) {
			user.Claims[name], _ = json.Marshal(value) // a string cannot fail
		}
	}
	err = api.Post(ctx, apiclient.Path("v1", "jobs", job, "test-tokens"), user, &token)
	return token, err
}

// signInTestUser adds a test token for the job that has the function of an invocation.
func signInTestUser(ctx context.Context, api apiclient.Client, in *apiclient.Invocation, subject string, claims []string) error {
	if in.Tenant != "" {
		api.Namespace = in.Tenant
	}
	owner, function := "", in.Function.String()
	err := api.EachJob(ctx, func(job string, types []string) {
		if slices.Contains(types, function) || owner == "" && slices.Contains(types, functions.WildcardOf(function)) {
			owner = job
		}
	})
	if err != nil {
		return err
	}
	if owner == "" {
		return usererr.New("no job has function "+function, "see weir jobs")
	}
	token, err := issueTestToken(ctx, &api, owner, deploy.TestUser{Subject: subject}, claims)
	in.Header.Set("Authorization", "Bearer "+token.Token)
	return err
}
