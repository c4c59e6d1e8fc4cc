package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/yamlfile"
)

// ParseOIDCConfig reads the file of --oidc-config.
func ParseOIDCConfig(source []byte) (OIDCConfig, error) {
	var c OIDCConfig
	documents, err := yamlfile.Parse(source)
	if err != nil {
		return c, err
	}
	if len(documents) != 1 {
		return c, errors.New("want one YAML document with issuer, audience and rules")
	}
	var rules []*yamlfile.Node
	if err := readFields(documents[0], map[string]any{"issuer": &c.Issuer, "audience": &c.Audience, "rules": &rules, "ca": &c.CA, "tokenFile": &c.TokenFile}); err != nil {
		return c, err
	}
	for _, node := range rules {
		var r ClaimRule
		if err := readFields(node, map[string]any{"claim": &r.Claim, "value": &r.Value, "role": (*string)(&r.Role), "namespace": &r.Namespace}); err != nil {
			return c, err
		}
		c.Rules = append(c.Rules, r)
	}
	return c, c.validate()
}

// readFields stores the values of a mapping through pointers to strings and lists.
func readFields(node *yamlfile.Node, into map[string]any) error {
	known := strings.Join(slices.Sorted(maps.Keys(into)), ", ")
	if node.Kind != yamlfile.Mapping {
		return fmt.Errorf("line %d: want a mapping with %s", node.Line, known)
	}
	for _, f := range node.Fields {
		switch target := into[f.Key].(type) {
		case *string:
			if *target = f.Value.Text; *target == "" {
				return fmt.Errorf("line %d: %s must be a string", f.Line, f.Key)
			}
		case *[]*yamlfile.Node:
			if *target = f.Value.Items; f.Value.Kind != yamlfile.List {
				return fmt.Errorf("line %d: %s must be a list", f.Line, f.Key)
			}
		default:
			return fmt.Errorf("line %d: unknown field %.64q; use %s", f.Line, f.Key, known)
		}
	}
	return nil
}
