package functions

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// readableSuffix ends the name of a secret that functions may read, by reference scheme. Anyone who can
// deploy can then extract it, so the credentials of brokers and services must not qualify by accident.
var readableSuffix = map[string]string{"env": "_READABLE", "file": ".readable"}

func (p *parsing) secretConfig(o *object) map[string]string {
	if len(o.order) == 0 {
		return nil
	}
	references := map[string]string{}
	for _, name := range o.order {
		references[name] = o.entry(name).secret()
	}
	return references
}

// checkReadable never quotes its argument, which may be a secret that was written in place.
func checkReadable(reference string) error {
	scheme, name, _ := strings.Cut(strings.TrimPrefix(reference, "${"), ":")
	if suffix, known := readableSuffix[scheme]; !known || !oneReference(reference) || !strings.HasSuffix(name, suffix+"}") {
		return errors.New("want ${env:WEIR_SECRET_NAME_READABLE} or ${file:NAME.readable}; the suffix allows functions to read the secret")
	}
	return nil
}

func (j *Job) checkSecretConfig(f *findings) {
	tooMany(f, "secrets", len(j.Secrets))
	for _, name := range slices.Sorted(maps.Keys(j.Secrets)) {
		path := fmt.Sprintf("secrets[%s]", name)
		if _, both := j.Config[name]; both {
			f.add(path, "remove it from config", "setting %q is in both config and secrets", name)
		}
		for _, err := range []error{checkName(name), checkReadable(j.Secrets[name])} {
			if err != nil {
				f.add(path, "", "secret %q: %v", name, err)
			}
		}
	}
}

// ResolveConfig returns all settings that functions can read. The result must not be stored or logged.
func (j *Job) ResolveConfig(resolve func(reference string) (string, error)) (map[string]string, error) {
	all := map[string]string{}
	maps.Copy(all, j.Config)
	for _, name := range slices.Sorted(maps.Keys(j.Secrets)) {
		if resolve == nil {
			return nil, fmt.Errorf("secret %q: this process has no secrets", name)
		}
		err := checkReadable(j.Secrets[name])
		if err == nil {
			all[name], err = resolve(j.Secrets[name])
		}
		if err == nil && (all[name] == "" || !utf8.ValidString(all[name])) { // SDKs read settings as text
			return nil, fmt.Errorf("secret %q is empty or not UTF-8 text; store a binary key in base64 or hex", name)
		}
		if err != nil {
			return nil, fmt.Errorf("secret %q: %w", name, err)
		}
	}
	return all, nil
}
