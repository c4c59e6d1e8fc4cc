package auth_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hostSecrets(ref string) (string, error) {
	return functions.ResolveSecret(ref, functions.FromHost("."))
}

// login connects to a cluster and expects success if want is 0, or else that kind of refusal.
func login(t *testing.T, cluster functions.Cluster, want kafkaio.Misfit) {
	t.Helper()
	client, err := kafkaio.OpenClient(cluster, hostSecrets, nil)
	check(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err = client.Reach(ctx); want == 0 {
		check(t, err)
	} else if got, ok := errors.AsType[*kafkaio.ConnectionError](err); !ok || got.Misfit != want || !errors.Is(err, router.ErrAuth) {
		t.Errorf("got %v, want: broker %v", err, want)
	}
}

// imitateMSK starts a broker that checks AWS_MSK_IAM logins with the AWS SDK's own signer.
func imitateMSK(t *testing.T, keys aws.Credentials, region string) string {
	t.Helper()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	check(t, err)
	t.Cleanup(broker.Close)
	broker.ControlKey(int16(kmsg.SASLHandshake), func(r kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		return r.ResponseKind(), nil, r.(*kmsg.SASLHandshakeRequest).Mechanism == "AWS_MSK_IAM"
	})
	broker.ControlKey(int16(kmsg.SASLAuthenticate), func(r kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		var sent map[string]string
		jsonErr := json.Unmarshal(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes, &sent)
		at, timeErr := time.Parse("20060102T150405Z", sent["x-amz-date"])
		request := httptest.NewRequest("GET", "https://127.0.0.1/?Action=kafka-cluster:Connect&X-Amz-Expires="+sent["x-amz-expires"], nil)
		signed, _, err := v4.NewSigner().PresignHTTP(t.Context(), keys, request, fmt.Sprintf("%x", sha256.Sum256(nil)), "kafka-cluster", region, at)
		response := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		response.SASLAuthBytes = []byte(`{"version":"2020_10_22"}`)
		if !strings.HasSuffix(signed, "X-Amz-Signature="+sent["x-amz-signature"]) {
			response.ErrorCode = kerr.SaslAuthenticationFailed.Code
		}
		return response, errors.Join(jsonErr, timeErr, err), true
	})
	return broker.ListenAddrs()[0]
}

func TestMSKIAM(t *testing.T) {
	for _, entry := range os.Environ() { // the SDK must find nothing but the static keys below
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	absent := filepath.Join(t.TempDir(), "absent")
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": absent, "AWS_SHARED_CREDENTIALS_FILE": absent,
		"AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "right", "AWS_SESSION_TOKEN": "a+b/c=",
	} {
		t.Setenv(name, value)
	}
	address := imitateMSK(t, aws.Credentials{AccessKeyID: "id", SecretAccessKey: "right", SessionToken: "a+b/c="}, "eu-west-1")
	for name, c := range map[string]struct {
		sasl functions.SASL
		want kafkaio.Misfit
	}{
		"server identity":  {functions.SASL{Trusted: true}, 0},
		"job with keys":    {functions.SASL{AccessKeyID: "id", SecretAccessKey: "right", SessionToken: "a+b/c="}, 0},
		"wrong key":        {functions.SASL{AccessKeyID: "id", SecretAccessKey: "wrong", SessionToken: "a+b/c="}, kafkaio.WrongPassword},
		"job without keys": {functions.SASL{}, kafkaio.NoCredentials},
	} {
		c.sasl.Mechanism = "AWS_MSK_IAM"
		t.Run(name, func(t *testing.T) { login(t, functions.Cluster{Address: address, SASL: &c.sasl}, c.want) })
	}
}
