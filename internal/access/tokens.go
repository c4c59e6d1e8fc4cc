package access

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	tokenPrefix    = "weir_"
	tokenDirectory = "access/tokens"
	tokenFormat    = 1
	maxNameBytes   = 63
	// maxTokens limits the tokens of one namespace, so that none can exhaust another's share.
	maxTokens      = 1000
	maxChangeBytes = 64 << 10
	// maxConflicts limits the retries of a change while another process is writing.
	maxConflicts = 8
)

// Errors of Tokens.Create and Tokens.Revoke.
var (
	ErrTokenExists = errors.New("token already exists")
	ErrNoToken     = errors.New("no such token")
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

// tokenChange is one file of the token log.
type tokenChange struct {
	Format  int    `json:"format"`
	Hash    []byte `json:"hash"`
	Token   Token  `json:"token"`
	Revoked bool   `json:"revoked,omitempty"`
}

type tokenEntry struct {
	Token
	principal Principal
}

type tokenTable map[digest]tokenEntry

// Tokens keeps hashed API tokens in checkpoint storage, as a log of numbered files. Creating the
// next file is a compare-and-swap, so a deposed leader cannot undo a revocation. A revocation is a
// new file because a power loss can undo a deletion. Lookups take no lock.
type Tokens struct {
	storage checkpoint.Storage
	table   atomic.Pointer[tokenTable]

	mu   sync.Mutex
	next int // number of the first file that table does not reflect
}

// OpenTokens reads the stored tokens.
func OpenTokens(ctx context.Context, storage checkpoint.Storage) (*Tokens, error) {
	t := &Tokens{storage: storage}
	t.table.Store(&tokenTable{})
	if err := t.Refresh(ctx); err != nil {
		return nil, err
	}
	return t, nil
}

// Refresh applies the changes that other processes have made.
func (t *Tokens) Refresh(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.catchUp(ctx)
}

// Create stores a token and returns its secret, which cannot be retrieved later.
func (t *Tokens) Create(ctx context.Context, by Principal, token Token) (string, error) {
	if err := errors.Join(by.Require(Admin, token.Namespace), token.validate()); err != nil {
		return "", err
	}
	if !validName(token.Name) {
		return "", fmt.Errorf("invalid token name %.64q; use 1 to %d letters, digits, '.', '_' or '-'", token.Name, maxNameBytes)
	}
	secret := tokenPrefix + rand.Text()
	hash := sha256.Sum256([]byte(secret))
	err := t.update(ctx, func(table tokenTable) (tokenChange, error) {
		count := 0
		for _, e := range table {
			if e.Namespace != token.Namespace {
				continue
			}
			if e.Name == token.Name {
				return tokenChange{}, fmt.Errorf("%w; revoke it or choose another name", ErrTokenExists)
			}
			count++
		}
		if count >= maxTokens {
			return tokenChange{}, fmt.Errorf("the namespace has %d tokens; revoke unused ones", count)
		}
		return tokenChange{Hash: hash[:], Token: token}, nil
	})
	if err != nil {
		return "", fmt.Errorf("create token %q: %w", token.Name, err)
	}
	return secret, nil
}

// Revoke invalidates a token. Other processes refuse it after their next Refresh.
func (t *Tokens) Revoke(ctx context.Context, by Principal, namespace, name string) error {
	if err := by.Require(Admin, namespace); err != nil {
		return err
	}
	return t.update(ctx, func(table tokenTable) (tokenChange, error) {
		for hash, e := range table {
			if e.Namespace == namespace && e.Name == name {
				return tokenChange{Hash: hash[:], Token: e.Token, Revoked: true}, nil
			}
		}
		return tokenChange{}, fmt.Errorf("revoke token in namespace %.64q: %w", namespace, ErrNoToken)
	})
}

// List returns the tokens of the namespaces that the principal administers.
func (t *Tokens) List(by Principal) []Token {
	list := []Token{}
	for _, e := range *t.table.Load() {
		if by.Can(Admin, e.Namespace) {
			list = append(list, e.Token)
		}
	}
	slices.SortFunc(list, func(a, b Token) int { return strings.Compare(a.id(), b.id()) })
	return list
}

func (t Token) id() string { return t.Namespace + "/" + t.Name }

func (t *Tokens) update(ctx context.Context, decide func(tokenTable) (tokenChange, error)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for range maxConflicts {
		if err := t.catchUp(ctx); err != nil {
			return err
		}
		// An earlier write may have ended in doubt; it must be durable before it decides anything.
		if err := t.storage.Sync(ctx, tokenDirectory); err != nil {
			return fmt.Errorf("sync tokens: %w", err)
		}
		change, err := decide(*t.table.Load())
		if err != nil {
			return err
		}
		change.Format = tokenFormat
		err = t.storage.Create(ctx, changeFile(t.next), func(w io.Writer) error { return json.NewEncoder(w).Encode(change) })
		if err == nil {
			t.apply([]tokenChange{change})
			return nil
		}
		if !errors.Is(err, checkpoint.ErrExists) {
			return fmt.Errorf("write %s: %w", changeFile(t.next), err)
		}
	}
	return errors.New("another process is changing the tokens; try again")
}

// catchUp fails on a missing or damaged file, because skipping it could lose a revocation.
func (t *Tokens) catchUp(ctx context.Context) error {
	if err := t.storage.Refresh(ctx, tokenDirectory); err != nil {
		return fmt.Errorf("refresh tokens: %w", err)
	}
	names, err := t.storage.List(ctx, tokenDirectory+"/")
	if err != nil {
		return fmt.Errorf("list tokens: %w", err)
	}
	var changes []tokenChange
	for n := t.next; n < len(names); n++ {
		change, err := t.read(ctx, changeFile(n))
		if err != nil {
			return fmt.Errorf("read %s: %w", changeFile(n), err)
		}
		changes = append(changes, change)
	}
	if len(changes) > 0 {
		t.apply(changes)
	}
	return nil
}

func (t *Tokens) apply(changes []tokenChange) {
	table := maps.Clone(*t.table.Load())
	for _, c := range changes {
		if c.Revoked {
			delete(table, digest(c.Hash))
		} else {
			table[digest(c.Hash)] = tokenEntry{c.Token, Principal{"token:" + c.Token.id(), []Grant{c.Token.Grant}}}
		}
	}
	t.next += len(changes)
	t.table.Store(&table)
}

func (t *Tokens) read(ctx context.Context, name string) (change tokenChange, err error) {
	if err := readJSON(ctx, t.storage, name, &change); err != nil {
		return change, err
	}
	if change.Format > tokenFormat {
		return change, checkpoint.ErrNewer
	}
	if len(change.Hash) != sha256.Size {
		return change, checkpoint.ErrDamaged
	}
	return change, nil
}

func readJSON(ctx context.Context, storage checkpoint.Storage, name string, into any) error {
	file, err := storage.Open(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	return json.NewDecoder(io.NewSectionReader(file, 0, min(file.Size(), maxChangeBytes))).Decode(into)
}

func changeFile(n int) string { return fmt.Sprintf("%s/%020d.json", tokenDirectory, n) }

func validName(name string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	return name != "" && len(name) <= maxNameBytes && strings.Trim(name, allowed) == ""
}
