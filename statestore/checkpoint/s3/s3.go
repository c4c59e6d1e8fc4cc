// Package s3 keeps checkpoint files as objects below a prefix of a bucket.
//
// It hides Amazon's protocol: conditional writes, uploads in parts, ranged reads, paged listings, and which failures may be
// tried again. Its invariant: of all writes of a name one wins, and the one that has won is never told otherwise. Each
// write carries a token of its own in the object's metadata, so that a lost answer is resolved by looking whose object is
// there, and not by sending it again. Credentials are the SDK's: they come from the environment, from files or from the
// machine, and are in no error, log line or setting of Weir.
//
// Keys are the prefix and the file's name. Under the prefix nothing else may live, and one server at a time leads.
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

// Config says where the objects are. What it leaves out is as the SDK finds it in the environment and in AWS's files.
type Config struct {
	Bucket    string
	Prefix    string        // of all keys, without slashes around it; may be empty
	Region    string        // empty: the SDK's; with Endpoint, us-east-1
	Endpoint  string        // URL of an S3 that is not Amazon's; empty: Amazon's of the region
	PathStyle bool          // the bucket stands in the path, not in the host's name
	Timeout   time.Duration // of one request; 0: attemptTimeout
	ReadOnly  bool          // the caller only reads: Open writes nothing, and does not try the bucket
}

// Storage is a checkpoint.Storage; see there. A file that is open here outlives its deletion by this process, and not one
// by another.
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
	// otherRegion is what every S3 but Amazon's takes for a region.
	otherRegion = "us-east-1"
	// maxDeletes lets a sweep delete one checkpoint of 64 TaskManagers per round trip.
	maxDeletes = 64
	// maxIdle keeps enough connections open for a sweep and a multipart upload.
	maxIdle = maxDeletes + 16
	// idleTimeout is below the time after which servers and load balancers close an idle connection, tens of seconds: a
	// write on one that is being closed is lost.
	idleTimeout = 15 * time.Second
)

// Parse reads an address, s3://bucket or s3://bucket/prefix.
func Parse(address string) (bucket, prefix string, err error) {
	rest, ok := strings.CutPrefix(address, scheme)
	if strings.ContainsAny(rest, "@?#%\\") {
		// It may hold credentials, so it is not repeated.
		return "", "", errors.New("the address must not contain @ ? # % or \\; want s3://bucket/prefix, with credentials in the environment")
	}
	bucket, prefix, _ = strings.Cut(rest, "/")
	prefix = strings.TrimSuffix(prefix, "/")
	if !ok || bucket == "" || prefix != "" && checkpoint.CheckName(prefix) != nil {
		return "", "", fmt.Errorf("%q: want s3://bucket/prefix", address)
	}
	return bucket, prefix, nil
}

// Open connects to a bucket, and refuses one that does not keep the promise on which the manifest log stands: that an
// object is only created when there is none.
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
		o.Retryer = aws.NopRetryer{} // what may be sent again is decided here
		o.Logger = logging.Nop{}     // errors say what there is to say
		o.UsePathStyle = c.PathStyle
		if c.Endpoint != "" {
			o.BaseEndpoint = &c.Endpoint
		}
		// A server that is asked before it gets the body takes no write over a connection that is dead already.
		o.ContinueHeaderThresholdBytes = 1
		// Files have checksums of their own, which parts read by range are held to.
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.DisableLogOutputChecksumValidationSkipped = true
	})
	return nil
}

// CheckEndpoint checks Config.Endpoint. It does not repeat what it refuses: there may be credentials in it.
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

// Close ends idle connections.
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
	if strings.HasSuffix(s.bucket, "--x-s3") { // AWS reserves this for directory buckets, which list only whole directories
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
			// Probes, and what consoles leave as folders, are no files of ours.
			if strings.HasPrefix(name, prefix) && checkpoint.CheckName(name) == nil && !s.opened.isDeleted(name) {
				names = append(names, name)
			}
		}
		input.ContinuationToken = page.NextContinuationToken
		more = aws.ToBool(page.IsTruncated) && page.NextContinuationToken != nil
	}
	slices.Sort(names) // not every S3 does
	return names, nil
}

// Delete removes a file; see checkpoint.Storage. One of more than tailBytes that is open in this process is removed by a later Delete,
// when it is not open any more, or when a later term sweeps what is left over.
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

// Sync has nothing to do: what can be seen is durable; see checkpoint.Storage.
func (s *Storage) Sync(ctx context.Context, _ string) error { return ctx.Err() }

// Refresh has nothing to do: a bucket answers with what was written before; see checkpoint.Storage.
func (s *Storage) Refresh(ctx context.Context, _ string) error { return ctx.Err() }
