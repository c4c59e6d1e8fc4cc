package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/access"
)

func tokenCommand(s *shell) *cobra.Command {
	return parentCommand("token", "Create, list and revoke API tokens", "A token has one role in one namespace, or in all (*). See weir help security.",
		"  weir token create ci --role deployer --namespace ads", createTokenCommand(s), listTokensCommand(s), revokeTokenCommand(s), testTokenCommand(s))
}

func createTokenCommand(s *shell) *cobra.Command {
	var token access.Token
	var expires string
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a token and print it once", Args: arguments(1, 1),
		Example: "  weir token create ci --role deployer --namespace ads --expires 90d",
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) (err error) {
			if token.Name = args[0]; token.Role == "" {
				return usererr.Usagef("--role is missing: want invoker, viewer, deployer or admin")
			}
			if token.Expires, err = expiryAfter(expires); err != nil {
				return err
			}
			var created deploy.CreatedToken
			if err := api.Post(ctx, "/v1/tokens", token, &created); err != nil {
				return err
			}
			return s.show(created, func(t *table) { t.row(created.Secret) })
		}),
	}
	cmd.Flags().StringVar((*string)(&token.Role), "role", "", "invoker, viewer, deployer or admin")
	cmd.Flags().StringVar(&token.Namespace, "namespace", "default", "namespace of the role, or * for all")
	cmd.Flags().StringVar(&expires, "expires", "never", "lifetime, such as 12h or 90d")
	return cmd
}

func expiryAfter(lifetime string) (time.Time, error) {
	if lifetime == "never" {
		return time.Time{}, nil
	}
	d, err := access.ParseLifetime(lifetime)
	if err != nil {
		return time.Time{}, usererr.Usagef("--expires %s: %v", lifetime, err)
	}
	return time.Now().Add(d).UTC(), nil
}

// tokensIn returns the tokens of a namespace, or all that the caller administers if it is empty.
func tokensIn(ctx context.Context, api *apiclient.Client, namespace string) (tokens []access.Token, err error) {
	err = api.Get(ctx, &tokens, "v1", "tokens")
	return slices.DeleteFunc(tokens, func(t access.Token) bool { return namespace != "" && t.Namespace != namespace }), err
}

func listTokensCommand(s *shell) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use: "list", Short: "List tokens", Example: "  weir token list", Args: arguments(0, 0),
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, _ []string) error {
			tokens, err := tokensIn(ctx, api, namespace)
			if err != nil {
				return err
			}
			return s.show(tokens, func(t *table) {
				t.row("TOKEN", "ROLE", "NAMESPACE", "EXPIRES")
				for _, token := range tokens {
					expires := "never"
					if !token.Expires.IsZero() {
						expires = token.Expires.Format(time.RFC3339)
					}
					t.row(token.Name, string(token.Role), token.Namespace, expires)
				}
			})
		}),
	}
	cmd.Flags().StringVar(&namespace, "namespace", "", "list only the tokens of this namespace")
	return cmd
}

func revokeTokenCommand(s *shell) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use: "revoke NAME", Short: "Revoke a token", Example: "  weir token revoke ci", Args: arguments(1, 1),
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			tokens, err := tokensIn(ctx, api, namespace)
			switch tokens = slices.DeleteFunc(tokens, func(t access.Token) bool { return t.Name != args[0] }); {
			case err != nil:
				return err
			case len(tokens) == 0:
				return usererr.New(fmt.Sprintf("no token is named %q", access.Redact(args[0])), "see weir token list")
			case len(tokens) > 1:
				return usererr.New(fmt.Sprintf("%d namespaces have a token named %s", len(tokens), args[0]), "select one with --namespace")
			}
			var revoked deploy.RevokedToken
			if err := api.Call(ctx, http.MethodDelete, apiclient.Path("v1", "tokens", tokens[0].Namespace, args[0]), nil, &revoked); err != nil {
				return err
			}
			return s.show(revoked, func(t *table) { t.row("revoked token " + revoked.Name + " in namespace " + revoked.Namespace) })
		}),
	}
	cmd.Flags().StringVar(&namespace, "namespace", "", "namespace of the token, if its name is ambiguous")
	return cmd
}
