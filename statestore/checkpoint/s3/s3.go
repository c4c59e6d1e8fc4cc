// Package s3 stores checkpoint files as objects below a prefix of a bucket.
//
// It hides conditional writes, multipart uploads, range reads, paged listings and retries.
// Invariant: one write of a name wins, and the winner is never told that it lost. Each write puts a
// unique token in the object's metadata, so a lost response is resolved by reading the token, not
// by resending. The AWS SDK finds the credentials, which appear in no error, log or setting of
// Weir.
//
// A key is the prefix and the file's name. The prefix must hold nothing else, and have one leader.
package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// Config locates the objects. Unset fields default to the AWS environment variables and files.
type Config struct {
	Bucket    string
	Prefix    string        // of all keys, without slashes around it; may be empty
	Region    string        // empty: the SDK's default, or us-east-1 with Endpoint
	Endpoint  string        // URL of an S3-compatible service; empty: Amazon S3
	PathStyle bool          // put the bucket in the path instead of the host name
	Timeout   time.Duration // of one request; 0: attemptTimeout
	ReadOnly  bool          // Open skips the probe, and so writes nothing
}

// Storage implements checkpoint.Storage. An open file stays readable if this process deletes it,
// but not if another does.
type Storage struct {
	client  *sdk.Client
	close   func()
	bucket  string
	prefix  string // empty, or ends in '/'
	timeout time.Duration
	buffers sync.Pool // of *[]byte, up to partBytes
	opened  openFiles
	renewal renewal
}

const (
	// scheme begins the address of a storage.
	scheme = "s3://"
	// otherRegion is the region that S3-compatible services accept.
	otherRegion = "us-east-1"
	// maxDeletes lets a sweep delete one checkpoint of 64 TaskManagers per round trip.
	maxDeletes = 64
	// maxIdle keeps enough connections open for a sweep and a multipart upload.
	maxIdle = maxDeletes + 16
	// idleTimeout is shorter than that of servers and load balancers (tens of seconds), because a
	// write on a closing connection is lost.
	idleTimeout = 15 * time.Second
)

// Parse parses s3://bucket or s3://bucket/prefix.
func Parse(address string) (bucket, prefix string, err error) {
	rest, ok := strings.CutPrefix(address, scheme)
	if strings.ContainsAny(rest, "@?#%\\") {
		// The address may contain credentials, so the error omits it.
		return "", "", errors.New("the address must not contain @ ? # % or \\; want s3://bucket/prefix, with credentials in the environment")
	}
	bucket, prefix, _ = strings.Cut(rest, "/")
	prefix = strings.TrimSuffix(prefix, "/")
	if !ok || bucket == "" || prefix != "" && checkpoint.CheckName(prefix) != nil {
		return "", "", fmt.Errorf("%q: want s3://bucket/prefix", address)
	}
	return bucket, prefix, nil
}

// Open connects to a bucket. It refuses one without create-if-absent, which the manifest log needs.
func Open(ctx context.Context, c Config) (*Storage, error) {
	s := &Storage{bucket: c.Bucket, prefix: c.Prefix, timeout: c.Timeout}
	if s.prefix != "" {
		s.prefix += "/"
	}
	if s.timeout == 0 {
		s.timeout = attemptTimeout
	}
	if err := s.connect(ctx, c); err != nil {
		return nil, fmt.Errorf("open %s: %w", s, err)
	}
	if c.ReadOnly {
		return s, nil
	}
	if err := s.probe(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w%s", s, err, serviceHint(aws.ToString(s.client.Options().BaseEndpoint))), s.Close())
	}
	return s, nil
}

// String is the storage's address.
func (s *Storage) String() string { return strings.TrimSuffix(scheme+s.bucket+"/"+s.prefix, "/") }

func (s *Storage) connect(ctx context.Context, c Config) error {
	if err := CheckEndpoint(c.Endpoint); err != nil {
		return fmt.Errorf("endpoint: %w", err)
	}
	options := []func(*config.LoadOptions) error{
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
			t.MaxIdleConns, t.MaxIdleConnsPerHost, t.IdleConnTimeout = maxIdle, maxIdle, idleTimeout
		})),
	}
	if c.Region != "" {
		options = append(options, config.WithRegion(c.Region))
	}
	found, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return fmt.Errorf("read AWS configuration: %w", err)
	}
	if found.Region == "" && (c.Endpoint != "" || found.BaseEndpoint != nil) {
		found.Region = otherRegion
	}
	if found.Region == "" {
		return errors.New("no region: set AWS_REGION, a profile's region, or --s3-region")
	}
	s.renewal.cache, _ = found.Credentials.(*aws.CredentialsCache)
	transport := found.HTTPClient
	if client, ok := transport.(*awshttp.BuildableClient); ok {
		s.close = func() { client.GetTransport().CloseIdleConnections() }
	}
	s.client = sdk.NewFromConfig(found, func(o *sdk.Options) {
		o.HTTPClient = sender{transport}
		o.Retryer = aws.NopRetryer{} // this package decides what to retry
		o.Logger = logging.Nop{}     // the returned errors suffice
		o.UsePathStyle = c.PathStyle
		if c.Endpoint != "" {
			o.BaseEndpoint = &c.Endpoint
		}
		// With Expect: 100-continue, a dead connection fails before the body is sent.
		o.ContinueHeaderThresholdBytes = 1
		// Files have their own checksums, which also cover range reads.
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.DisableLogOutputChecksumValidationSkipped = true
	})
	return nil
}

// CheckEndpoint validates Config.Endpoint. The error omits it, because it may contain credentials.
func CheckEndpoint(endpoint string) error {
	if endpoint == "" {
		return nil
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return errors.New("want http://host:port or https://host:port, without credentials")
	}
	return nil
}

// Close closes idle connections.
func (s *Storage) Close() error {
	if s.close != nil {
		s.close()
	}
	return nil
}

func (s *Storage) key(name string) *string { return aws.String(s.prefix + name) }

// List returns names; see checkpoint.Storage.
func (s *Storage) List(ctx context.Context, prefix string) ([]string, error) {
	var names []string
	input := &sdk.ListObjectsV2Input{Bucket: &s.bucket, Prefix: s.key(prefix)}
	if strings.HasSuffix(s.bucket, "--x-s3") { // a directory bucket, which lists only whole directories
		input.Prefix = s.key(prefix[:strings.LastIndexByte(prefix, '/')+1])
	}
	for more := true; more; {
		var page *sdk.ListObjectsV2Output
		err := s.retry(ctx, func(ctx context.Context) (err error) {
			page, err = s.client.ListObjectsV2(ctx, input)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("list %q: %w", prefix, err)
		}
		for i := range page.Contents {
			name := strings.TrimPrefix(aws.ToString(page.Contents[i].Key), s.prefix)
			// Skip probes, and the folder objects that consoles create.
			if strings.HasPrefix(name, prefix) && checkpoint.CheckName(name) == nil && !s.opened.isDeleted(name) {
				names = append(names, name)
			}
		}
		input.ContinuationToken = page.NextContinuationToken
		more = aws.ToBool(page.IsTruncated) && page.NextContinuationToken != nil
	}
	slices.Sort(names) // not every service sorts
	return names, nil
}

// Delete removes a file; see checkpoint.Storage. If it exceeds tailBytes and is open in this
// process, its removal is deferred to a Delete after it is closed, or to a later term's sweep.
func (s *Storage) Delete(ctx context.Context, name string) error {
	if err := checkpoint.CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	for _, name := range s.opened.deletable(name) {
		if err := s.remove(ctx, name); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
		s.opened.forget(name)
	}
	return nil
}

// DeleteConcurrency implements checkpoint.ConcurrentDeleter.
func (s *Storage) DeleteConcurrency() int { return maxDeletes }

func (s *Storage) remove(ctx context.Context, name string) error {
	err := s.retry(ctx, func(ctx context.Context) error {
		_, err := s.client.DeleteObject(ctx, &sdk.DeleteObjectInput{Bucket: &s.bucket, Key: s.key(name)})
		return err
	})
	if err != nil && fateOf(err) == missing {
		return nil
	}
	return err
}

// Sync does nothing, because visible objects are durable.
func (s *Storage) Sync(ctx context.Context, _ string) error { return ctx.Err() }

// Refresh does nothing, because S3 has read-after-write consistency.
func (s *Storage) Refresh(ctx context.Context, _ string) error { return ctx.Err() }
