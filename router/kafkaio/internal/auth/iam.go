package auth

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/twmb/franz-go/pkg/sasl"
	mskiam "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/weir-run/weir/functions"
)

// iamRenewal is how long before they expire temporary AWS credentials are renewed. MSK ends a
// session when they expire, so re-authenticating with the old ones would gain no time.
const iamRenewal = 5 * time.Minute

// iam logs in to Amazon MSK.
type iam struct {
	config func() (aws.Config, error)
}

func newIAM() iam {
	return iam{config: sync.OnceValues(func() (aws.Config, error) {
		return config.LoadDefaultConfig(context.Background(), config.WithCredentialsCacheOptions(
			func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = iamRenewal }))
	})}
}

// login uses the keys in s, or else the AWS default credential chain. SASL.Resolve has already
// refused a job's settings if they have no keys.
func (i iam) login(ctx context.Context, s *functions.SASL) (sasl.Mechanism, error) {
	keys := aws.Credentials{AccessKeyID: s.AccessKeyID, SecretAccessKey: s.SecretAccessKey, SessionToken: s.SessionToken}
	if !keys.HasKeys() {
		loaded, err := i.config()
		if err != nil {
			return nil, refused(fmt.Errorf("load AWS configuration: %w", err))
		}
		if keys, err = loaded.Credentials.Retrieve(ctx); err != nil {
			return nil, unavailableError("get AWS credentials: " + err.Error())
		}
	}
	return mskiam.Auth{
		AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken, UserAgent: "weir",
	}.AsManagedStreamingIAMMechanism(), nil
}
