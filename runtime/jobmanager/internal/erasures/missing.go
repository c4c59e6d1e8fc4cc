package erasures

import "unicode/utf8"

// maxNamedKeys limits ErasedKeys.FirstNotFound.
const maxNamedKeys = 5

// MissingKey is a key without data, which may be misspelled.
type MissingKey struct {
	Key      string `json:"key"`
	KeyBytes []byte `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
}

// AddMissing counts a key without data.
func (r *ErasedKeys) AddMissing(key string) {
	r.NotFound++
	if r.NotFound > maxNamedKeys {
		return
	}
	missing := MissingKey{Key: key}
	if !utf8.ValidString(key) {
		missing.KeyBytes = []byte(key)
	}
	r.FirstNotFound = append(r.FirstNotFound, missing)
}
