package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	tokenPrefix  = "weir_"
	maxNameBytes = 255
	// maxTokens limits the tokens of one namespace, so that none can exhaust another's share.
	maxTokens = 1000
)

// Token describes an API token without its secret. Its name is unique in its namespace.
type Token struct {
	Name string `json:"name"`
	Grant
	// Expires is zero if the token does not expire.
	Expires time.Time `json:"expires,omitzero"`
}

// digest is the hash of a secret. Secrets have 128 random bits, so a fast hash is sufficient.
type digest = [sha256.Size]byte

type tokenEntry struct {
	Token
	principal Principal
}

// CreateToken stores a token and returns its secret, which cannot be retrieved later.
func (s *Store) CreateToken(ctx context.Context, by Principal, token Token) (string, error) {
	if err := cmp.Or(by.Require(Admin, token.Namespace), token.validate()); err != nil {
		return "", err
	}
	if !validName(token.Name) {
		return "", fmt.Errorf("%w: the token name is %.64q; use 1 to %d letters, digits, '.', '_' or '-'", ErrInvalid, token.Name, maxNameBytes)
	}
	if !token.Expires.IsZero() && !token.Expires.After(time.Now()) {
		return "", fmt.Errorf("%w: the expiry time %s has passed", ErrInvalid, token.Expires.Format(time.RFC3339))
	}
	secret := tokenPrefix + rand.Text()
	hash := sha256.Sum256([]byte(secret))
	err := s.update(ctx, func(current *snapshot) (change, error) {
		count := 0
		for _, e := range current.tokens {
			if e.Namespace != token.Namespace {
				continue
			}
			if e.Name == token.Name {
				return change{}, fmt.Errorf("%w: revoke %s or choose another name", ErrTokenExists, token.Name)
			}
			count++
		}
		if count >= maxTokens {
			return change{}, fmt.Errorf("%w: the namespace has %d tokens; revoke unused ones", ErrInvalid, count)
		}
		return change{Hash: hash[:], Token: token}, nil
	})
	if err != nil {
		return "", err
	}
	return secret, nil
}

// RevokeToken invalidates a token. Other processes refuse it after their next Refresh.
func (s *Store) RevokeToken(ctx context.Context, by Principal, namespace, name string) error {
	if err := by.Require(Admin, namespace); err != nil {
		return err
	}
	return s.update(ctx, func(current *snapshot) (change, error) {
		for hash, e := range current.tokens {
			if e.Namespace == namespace && e.Name == name {
				return change{Hash: hash[:], Token: e.Token, Revoked: true}, nil
			}
		}
		return change{}, fmt.Errorf("%w: namespace %.64q has none with that name; see weir token list", ErrNoToken, namespace)
	})
}

// Tokens returns the tokens of the namespaces that the principal administers.
func (s *Store) Tokens(by Principal) []Token {
	list := []Token{}
	for _, e := range s.current.Load().tokens {
		if by.Can(Admin, e.Namespace) {
			list = append(list, e.Token)
		}
	}
	slices.SortFunc(list, func(a, b Token) int { return strings.Compare(a.id(), b.id()) })
	return list
}

func (t Token) id() string { return t.Namespace + "/" + t.Name }

// validName excludes "." and "..", because names become segments of URLs and file paths.
func validName(name string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	return strings.Trim(name, ".") != "" && len(name) <= maxNameBytes && strings.Trim(name, allowed) == ""
}

// Redact hides the tokens in a text, such as one that was mistaken for a token's name.
func Redact(text string) string {
	return regexp.MustCompile(tokenPrefix+`[A-Z2-7]{26,}`).ReplaceAllString(text, tokenPrefix+"(hidden)")
}
