package httpout

import (
	"bytes"
	"errors"
	"net/http"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// minMaskedBytes excludes words such as "Bearer", which could occur in a response by chance.
const minMaskedBytes = 8

// secretWords returns the words of a service's resolved headers that came from references.
func secretWords(s *functions.Service, resolved http.Header) (words []string) {
	for name, template := range s.Headers {
		prefix, _, isReference := strings.Cut(template, "${")
		if !isReference {
			continue
		}
		suffix := template[strings.LastIndexByte(template, '}')+1:]
		for word := range strings.FieldsSeq(strings.TrimSuffix(strings.TrimPrefix(resolved.Get(name), prefix), suffix)) {
			if len(word) >= minMaskedBytes {
				words = append(words, word)
			}
		}
	}
	return words
}

// mask overwrites secrets in the outcome of a call, because services often quote a key that they
// reject. It keeps their length, so that binary formats remain valid.
func mask(words []string, r router.ServiceResponse, err error) (router.ServiceResponse, error) {
	for _, word := range words {
		stars := strings.Repeat("*", len(word))
		if bytes.Contains(r.Body, []byte(word)) {
			r.Body = bytes.ReplaceAll(r.Body, []byte(word), []byte(stars))
		}
		for i := range r.Header {
			r.Header[i][1] = strings.ReplaceAll(r.Header[i][1], word, stars)
		}
		if err != nil && strings.Contains(err.Error(), word) { // net/http quotes malformed responses
			err = errors.New(strings.ReplaceAll(err.Error(), word, stars))
		}
	}
	return r, err
}
