package access

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
)

// testHeader starts every test token.
var testHeader = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS256","kid":"weir-dev","typ":"JWT"}`)) + "."

// TestIssuer signs the end-user tokens of weir dev. They have the job's own issuer and audience, so
// that module.yaml is the same as in production.
type TestIssuer struct{ secret string }

// OpenTestIssuer keeps its secret in a file, so that tokens survive a restart.
func OpenTestIssuer(path string) (*TestIssuer, error) {
	fresh := rand.Text() + rand.Text()
	stored, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(strings.Trim(string(stored), "\x00")) < len(fresh) {
		stored = []byte(fresh)
		err = os.WriteFile(path, stored, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("open the key for test tokens: %w", err)
	}
	return &TestIssuer{string(stored)}, nil
}

// Issue returns a token for one job, with optional extra claims.
func (t *TestIssuer) Issue(job *functions.Job, subject string, extra map[string]json.RawMessage, expires time.Time) (string, error) {
	auth := job.HTTP.Auth
	if auth.Issuer == "" {
		return "", fmt.Errorf("%w: job %s has no end users; add http.auth with an issuer and an audience to module.yaml", ErrInvalid, job.Name)
	}
	claims := map[string]any{"iss": auth.Issuer, audienceClaim(auth): auth.Audience, "sub": subject, "iat": time.Now().Unix(), "exp": expires.Unix()}
	for name, value := range extra {
		if claims[name] != nil {
			return "", fmt.Errorf("%w: Weir sets the claim %s; remove it", ErrInvalid, name)
		}
		claims[name] = value
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", fmt.Errorf("%w: claims: %w", ErrInvalid, err)
	}
	return t.sign(job.Name, testHeader+base64.RawURLEncoding.EncodeToString(payload)), nil
}

func (t *TestIssuer) sign(job, content string) string {
	mac := hmac.New(sha256.New, []byte(t.secret+job))
	mac.Write([]byte(content))
	return content + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

func isTestToken(token string) bool { return strings.HasPrefix(token, testHeader) }

func (t *TestIssuer) issued(job, token string) bool {
	return hmac.Equal([]byte(token), []byte(t.sign(job, token[:strings.LastIndexByte(token, '.')])))
}
