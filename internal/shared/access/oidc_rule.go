package access

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// ClaimRule gives a grant to JWTs whose claim equals Value, or is a list that contains it.
type ClaimRule struct {
	Claim string `json:"claim"`
	Value string `json:"value"`
	Grant
}

func (r ClaimRule) matches(claims map[string]any) bool {
	// Many providers let users enter any address. Entra ID reports a verified one with xms_edov.
	if r.Claim == "email" && !contains(claims["email_verified"], "true") && !contains(claims["xms_edov"], "true") {
		return false
	}
	value := findClaim(claims, r.Claim)
	// Only scopes are split: a group called "not admin" must not match "admin".
	if scopes, ok := value.(string); ok && (r.Claim == "scope" || r.Claim == "scp") && slices.Contains(strings.Split(scopes, " "), r.Value) {
		return true
	}
	return contains(value, r.Value)
}

// findClaim follows a dotted path whose names may contain dots, as in kubernetes.io.namespace. It
// returns nil if there is no such claim.
func findClaim(claims map[string]any, path string) any {
	if value, ok := claims[path]; ok {
		return value
	}
	for i, c := range path {
		if nested, ok := claims[path[:i]].(map[string]any); ok && c == '.' {
			if value := findClaim(nested, path[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}

func contains(claim any, want string) bool {
	switch v := claim.(type) {
	case []any:
		return slices.ContainsFunc(v, func(item any) bool { return contains(item, want) })
	case bool:
		return strconv.FormatBool(v) == want
	case json.Number:
		return v.String() == want
	}
	return claim == want
}
