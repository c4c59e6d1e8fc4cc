package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
)

func TestExpiredCredentialsAreRenewed(t *testing.T) {
	for name, c := range map[string]struct {
		code     string
		lifetime time.Duration // 0 is static credentials
		renewed  bool
	}{
		"the server's clock is ahead": {"ExpiredToken", time.Hour, true},
		"expired in transit":          {"InvalidAccessKeyId", time.Second, true},
		"denied":                      {"AccessDenied", time.Hour, false},
		"static":                      {"ExpiredToken", 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := storageOver(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(2 * time.Second)
				if r.Header.Get("X-Amz-Security-Token") == "1" {
					http.Error(w, "<Error><Code>"+c.code+"</Code></Error>", http.StatusBadRequest)
				}
			})
			issued := 0
			s.renewal.cache = aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
				issued++
				if issued == 2 {
					return aws.Credentials{}, errors.New("the issuer is unavailable")
				}
				return aws.Credentials{
					AccessKeyID: "key", SecretAccessKey: "secret", SessionToken: fmt.Sprint(issued), CanExpire: c.lifetime > 0, Expires: time.Now().Add(c.lifetime),
				}, nil
			}))
			s.client = sdk.New(s.client.Options(), func(o *sdk.Options) { o.Credentials = s.renewal.cache })
			err := s.Create(t.Context(), "a", func(io.Writer) error { return nil })
			if (err == nil) != c.renewed || temporary(err) {
				t.Errorf("%s: error %v after %d credentials", name, err, issued)
			}
		})
	}
}
