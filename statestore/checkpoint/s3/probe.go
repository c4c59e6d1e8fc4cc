package s3

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const (
	// probePrefix starts the name of the object that tests a bucket. It is not a valid file name.
	probePrefix = ".weir-probe-"
	// probeWriters race, because some services check and write non-atomically, and let several win.
	probeWriters = 8
)

// errUnconditional rejects a service on which the manifest log would be unsafe.
var errUnconditional = errors.New("this S3 does not honour conditional writes (If-None-Match: *), without which two servers could commit the same checkpoint: " +
	"use a service that does, or a directory")

// serviceHint explains a failed probe of a service that is known to be unsuitable. Its own error may
// be about something else, such as a signature.
func serviceHint(endpoint string) string {
	if u, err := url.Parse(endpoint); err == nil && strings.HasSuffix(u.Hostname(), ".googleapis.com") {
		return "; Google Cloud Storage is not supported, because its S3 API has no conditional multipart uploads; use a shared directory or another service"
	}
	return ""
}

// probe rejects an unsuitable service at startup. It checks that one of several concurrent writes
// wins, that the others get 412, also for multipart uploads, and that metadata is kept.
func (s *Storage) probe(ctx context.Context) (err error) {
	name := probePrefix + rand.Text()
	defer func() { err = errors.Join(err, s.remove(ctx, name)) }()
	tokens := make([]string, probeWriters)
	errs := make([]error, probeWriters)
	var wait sync.WaitGroup
	for i := range tokens {
		tokens[i] = rand.Text()
		wait.Go(func() {
			errs[i] = s.retry(ctx, func(ctx context.Context) error {
				_, err := s.client.PutObject(ctx, &sdk.PutObjectInput{
					Bucket: &s.bucket, Key: s.key(name), IfNoneMatch: aws.String("*"), Body: bytes.NewReader(nil), Metadata: map[string]string{tokenKey: tokens[i]},
				})
				return err
			})
		})
	}
	wait.Wait()
	winner := ""
	for i, err := range errs {
		switch {
		case err == nil && winner != "":
			return errUnconditional
		case err == nil:
			winner = tokens[i]
		case fateOf(err) != taken:
			return fmt.Errorf("write a probe: %w", err)
		}
	}
	var there *sdk.HeadObjectOutput
	err = s.retry(ctx, func(ctx context.Context) (err error) {
		there, err = s.client.HeadObject(ctx, &sdk.HeadObjectInput{Bucket: &s.bucket, Key: s.key(name)})
		return err
	})
	if err != nil {
		return fmt.Errorf("read the probe object: %w", err)
	}
	if winner != "" && there.Metadata[tokenKey] != winner {
		return errors.New("this S3 does not keep object metadata, which Weir needs to confirm a write after a lost response: use a service that does")
	}
	if err := s.probeParts(ctx, s.key(name)); err != nil {
		return fmt.Errorf("probe multipart uploads: %w", err)
	}
	return nil
}

// probeParts checks that a multipart upload cannot replace an existing object.
func (s *Storage) probeParts(ctx context.Context, key *string) error {
	var begun *sdk.CreateMultipartUploadOutput
	err := s.retry(ctx, func(ctx context.Context) (err error) {
		begun, err = s.client.CreateMultipartUpload(ctx, &sdk.CreateMultipartUploadInput{Bucket: &s.bucket, Key: key, ChecksumAlgorithm: types.ChecksumAlgorithmCrc32c})
		return err
	})
	if err != nil {
		return err
	}
	content := []byte("probe")
	part := types.CompletedPart{PartNumber: aws.Int32(1), ChecksumCRC32C: checksum(content)}
	err = s.retry(ctx, func(ctx context.Context) error {
		sent, err := s.client.UploadPart(ctx, &sdk.UploadPartInput{
			Bucket: &s.bucket, Key: key, UploadId: begun.UploadId, PartNumber: part.PartNumber, Body: bytes.NewReader(content), ChecksumCRC32C: part.ChecksumCRC32C,
		})
		if err == nil {
			part.ETag = sent.ETag
		}
		return err
	})
	if err != nil {
		return err
	}
	err = s.retry(ctx, func(ctx context.Context) error {
		_, err := s.client.CompleteMultipartUpload(ctx, &sdk.CompleteMultipartUploadInput{
			Bucket: &s.bucket, Key: key, UploadId: begun.UploadId, IfNoneMatch: aws.String("*"),
			MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{part}},
		})
		return err
	})
	if err == nil {
		return errUnconditional
	}
	if fateOf(err) != taken {
		return err
	}
	return s.abort(ctx, key, begun.UploadId)
}
