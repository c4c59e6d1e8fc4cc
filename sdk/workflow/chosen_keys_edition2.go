package workflow

import (
	"regexp"
	"slices"
	"sync"
)

// tokenBytes is the length of the shortest token. Tokens are compared by that many final bytes.
const tokenBytes = 10

// keyPatterns match the parts of a key that may come from random numbers or the clock, and those of
// them that do not: name-based UUIDs, SHA-1 and SHA-256 digests, and words with a short number.
var keyPatterns = sync.OnceValues(func() (token, stable *regexp.Regexp) {
	return regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:alnum:]]{10,}|\d[T ]\d\d:\d\d:\d\d`),
		regexp.MustCompile(`^(.{13}-[35].{21}|[[:xdigit:]]{40}|[[:xdigit:]]{64}|(([A-Z]?[a-z]{2,})+|[A-Z]{1,15})\d{0,9})$`)
})

// generatedKeys guesses for the Idempotency-Key of each fetch whether a client generated it.
//
// A guest cannot tell who set a header, so the key's text decides. It is generated if it has a token
// that the run had not received before it first sent the key. A later response may only be an echo.
func generatedKeys(r *Run, runKey []byte, history []Entry) map[string]bool {
	generated, tokens, received := map[string]bool{}, map[string][]string{}, receivedTokens{}
	for i := range history {
		for _, c := range history[i].Commands {
			switch key := string(c.ownKey()); {
			case key == "" || !isFetch(&c.Record):
			case len(key) >= keyPreviewBytes:
				generated[key] = true
			default:
				tokens[key] = received.watch(key)
			}
		}
	}
	received.search(runKey)
	for i := range r.Settings {
		received.search(r.Settings[i].Value)
	}
	for i := range history {
		received.search(history[i].Event.Value)
		received.search(history[i].Event.Ext)
		for _, c := range history[i].Commands {
			key := string(c.ownKey())
			if parts, undecided := tokens[key]; undecided {
				generated[key] = slices.ContainsFunc(parts, func(token string) bool { return !received[token] })
				delete(tokens, key)
			}
		}
	}
	return generated
}

// receivedTokens records for each watched token whether it has occurred in the run's inputs.
type receivedTokens map[string]bool

// watch adds the tokens of a key, and returns them.
func (r receivedTokens) watch(key string) (tokens []string) {
	token, stable := keyPatterns()
	for _, part := range token.FindAllString(key, -1) {
		if !stable.MatchString(part) {
			end := part[len(part)-tokenBytes:]
			r[end], tokens = false, append(tokens, end)
		}
	}
	return tokens
}

func (r receivedTokens) search(text []byte) {
	for ; len(r) > 0 && len(text) >= tokenBytes; text = text[1:] {
		if _, watched := r[string(text[:tokenBytes])]; watched {
			r[string(text[:tokenBytes])] = true
		}
	}
}
