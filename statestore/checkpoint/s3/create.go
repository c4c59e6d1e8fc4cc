package s3

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/commitpath"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// partBytes is up to what a file is one request, and what a larger one is sent in; S3 takes parts from 5 MiB on.
	partBytes = 8 << 20
	// maxParts is S3's: a file has at most 80 GB.
	maxParts = 10_000
	// parallelParts of one file are sent at once, as one connection alone does not fill a network; each is in memory.
	parallelParts = 3
	// partTime is how much longer than another request the one that puts the parts together may take, for each of them and up to
	// maxPartsTime: Amazon's takes minutes at times, and to send all parts again costs more than to wait.
	partTime     = time.Second
	maxPartsTime = 5 * time.Minute
	// visible is how long an object that a server has called there may not be found: some take names before they show what
	// has them. Amazon's is found at once.
	visible = time.Second
	// tokenKey names the write that made an object, in its metadata.
	tokenKey = "weir-write"
)

// Create writes a file; see checkpoint.Storage.
func (s *Storage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := checkpoint.CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	u := &upload{Storage: s, key: s.key(name), token: rand.Text(), buffer: s.takeBuffer()}
	sending, cancel := context.WithCancel(ctx)
	err := write(writer(func(b []byte) (int, error) { return u.write(sending, b) }))
	if err == nil {
		err = u.commit(sending)
	}
	cancel()
	if err = errors.Join(err, u.end(ctx, err)); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	return nil
}

type writer func([]byte) (int, error)

// Write takes bytes.
func (w writer) Write(b []byte) (int, error) { return w(b) }

// upload is the write of one object.
type upload struct {
	*Storage
	key    *string
	token  string
	eager  bool                   // the next request does not wait for 100 Continue
	buffer *[]byte                // what is not sent yet
	id     *string                // of an upload in parts; nil: none has begun
	parts  []*types.CompletedPart // each is set by the goroutine that sends it
	sends  *errgroup.Group        // of parts, beside what the caller writes next
	send   func(part *types.CompletedPart, body *[]byte) error
	failed func() error // why no further part need be sent
}

func (s *Storage) takeBuffer() *[]byte {
	if b, ok := s.buffers.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

func (s *Storage) giveBuffer(b *[]byte) {
	*b = (*b)[:0]
	s.buffers.Put(b)
}

// write collects bytes, and sends a part when it is full and more comes.
func (u *upload) write(ctx context.Context, b []byte) (int, error) {
	taken := 0
	for taken < len(b) {
		if len(*u.buffer) == partBytes {
			if err := u.sendPart(ctx); err != nil {
				return taken, err
			}
		}
		n := min(len(b)-taken, partBytes-len(*u.buffer))
		*u.buffer = append(*u.buffer, b[taken:taken+n]...)
		taken += n
	}
	return taken, nil
}

// sendPart sends the buffer beside what the caller writes next.
func (u *upload) sendPart(ctx context.Context) error {
	if u.id == nil {
		if err := u.begin(ctx); err != nil {
			return err
		}
	}
	if err := u.failed(); err != nil {
		return err
	}
	if len(u.parts) == maxParts {
		return fmt.Errorf("the file exceeds the multipart upload limit of %d bytes", int64(maxParts)*partBytes)
	}
	body, part := u.buffer, &types.CompletedPart{PartNumber: aws.Int32(int32(len(u.parts) + 1)), ChecksumCRC32C: checksum(*u.buffer)}
	u.parts, u.buffer = append(u.parts, part), u.takeBuffer()
	u.sends.Go(func() error {
		defer u.giveBuffer(body)
		if err := u.send(part, body); err != nil {
			return fmt.Errorf("part %d: %w", *part.PartNumber, err)
		}
		return nil
	})
	return nil
}

// begin begins an upload in parts. One that is begun twice, as the first answer was lost, leaves an upload without parts.
func (u *upload) begin(ctx context.Context) error {
	err := u.retry(ctx, func(ctx context.Context) error {
		begun, err := u.client.CreateMultipartUpload(ctx, &sdk.CreateMultipartUploadInput{
			Bucket: &u.bucket, Key: u.key, Metadata: map[string]string{tokenKey: u.token}, ChecksumAlgorithm: types.ChecksumAlgorithmCrc32c,
		})
		if err == nil {
			u.id = begun.UploadId
		}
		return err
	})
	group, sending := errgroup.WithContext(ctx)
	group.SetLimit(parallelParts)
	u.sends = group
	u.failed = func() error { return context.Cause(sending) }
	u.send = func(part *types.CompletedPart, body *[]byte) error {
		return u.retry(sending, func(ctx context.Context) error {
			sent, err := u.client.UploadPart(ctx, &sdk.UploadPartInput{
				Bucket: &u.bucket, Key: u.key, UploadId: u.id, PartNumber: part.PartNumber, Body: bytes.NewReader(*body), ChecksumCRC32C: part.ChecksumCRC32C,
			})
			if err == nil {
				part.ETag = sent.ETag
			}
			return err
		})
	}
	return err
}

// commit makes the object, if there is none.
func (u *upload) commit(ctx context.Context) error {
	if u.id == nil {
		sum := checksum(*u.buffer)
		u.eager = commitpath.Write.In(ctx)
		return u.decide(ctx, 0, func(ctx context.Context) error {
			_, err := u.client.PutObject(ctx, &sdk.PutObjectInput{
				Bucket: &u.bucket, Key: u.key, Body: bytes.NewReader(*u.buffer), ContentLength: aws.Int64(int64(len(*u.buffer))),
				IfNoneMatch: aws.String("*"), ChecksumCRC32C: sum, Metadata: map[string]string{tokenKey: u.token},
			}, func(o *sdk.Options) {
				if u.eager {
					o.ContinueHeaderThresholdBytes = -1
				}
			})
			return err
		})
	}
	if err := u.sendPart(ctx); err != nil {
		return err
	}
	if err := u.sends.Wait(); err != nil {
		return err
	}
	parts := make([]types.CompletedPart, len(u.parts))
	for i, part := range u.parts {
		parts[i] = *part
	}
	return u.decide(ctx, min(time.Duration(len(parts))*partTime, maxPartsTime), func(ctx context.Context) error {
		_, err := u.client.CompleteMultipartUpload(ctx, &sdk.CompleteMultipartUploadInput{
			Bucket: &u.bucket, Key: u.key, UploadId: u.id, IfNoneMatch: aws.String("*"),
			MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
		})
		return err
	})
}

// decide sends the request that makes the object until it is known whether it did. It is not sent again while an earlier
// one may still be under way: that one could make the object anew after a sweep has removed it. work is how much longer than for
// another request the server may take, also when what stands between has given up waiting for its answer.
func (u *upload) decide(ctx context.Context, work time.Duration, send func(context.Context) error) (err error) {
	operation := storagewatch.Begin(ctx, work)
	defer func() { operation.End(ctx, temporary(err)) }()
	limited, cancel := context.WithTimeout(ctx, patience+work)
	defer cancel()
	for n := 1; ; n++ {
		began := time.Now()
		err := u.attempt(limited, u.timeout+work, send)
		if err == nil {
			return nil
		}
		if temporary(err) && limited.Err() == nil {
			operation.Failed(causeOf(err))
		}
		switch fateOf(err) {
		case refused:
			return err
		case rejected:
			u.eager = false
			if u.id != nil && isConflict(err) { // S3 will not complete this upload, and only the caller can write the parts again
				return u.look(ctx, fmt.Errorf("a concurrent write or deletion ended the upload: %w", err), time.Now().Add(visible))
			}
			if ended := pause(limited, n); ended != nil {
				return fmt.Errorf("%w: %w", ended, err)
			}
		case unclear:
			until := time.Now().Add(visible) // the lost response may have said that the name is taken
			if work > 0 {
				until = began.Add(u.timeout + work)
			} else if u.eager { // the caller's next write finds that out sooner
				until = began
			}
			return u.look(ctx, err, until)
		default:
			return u.look(ctx, err, time.Now().Add(visible))
		}
	}
}

// look finds out whose object is there, after an answer that leaves it open or says that there is one: what stands between
// may have sent the request twice. Equal bytes prove nothing, as two writers may have them; the token does. An object that is not
// there is looked for until then.
func (u *upload) look(ctx context.Context, cause error, until time.Time) error {
	var there *sdk.HeadObjectOutput
	head := func(ctx context.Context) (err error) {
		there, err = u.client.HeadObject(ctx, &sdk.HeadObjectInput{Bucket: &u.bucket, Key: u.key})
		return err
	}
	err := u.retry(ctx, head)
	for n := 1; fateOf(err) == missing && time.Now().Before(until) && pause(ctx, n) == nil; n++ {
		err = u.retry(ctx, head)
	}
	switch {
	case err == nil && there.Metadata[tokenKey] == u.token:
		return nil
	case err == nil:
		return checkpoint.ErrExists
	case fateOf(err) == missing && u.eager:
		return fmt.Errorf("%w: %w", commitpath.ErrLost, cause)
	case fateOf(err) == missing:
		return fmt.Errorf("the outcome of the write is unknown; the object may still appear: %w", cause)
	}
	return fmt.Errorf("the outcome of the write is unknown: %w; checking it failed: %w", cause, err)
}

// end gives back what the upload holds. Parts of one that failed are removed; what that cannot reach is for the bucket's
// lifecycle rule.
func (u *upload) end(ctx context.Context, failed error) error {
	defer u.giveBuffer(u.buffer)
	if u.id == nil {
		return nil
	}
	_ = u.sends.Wait() // its error is behind that which failed
	if failed == nil {
		return nil
	}
	return u.abort(context.WithoutCancel(ctx), u.key, u.id)
}

// abort removes an upload in parts.
func (s *Storage) abort(ctx context.Context, key, id *string) error {
	err := s.attempt(ctx, s.timeout, func(ctx context.Context) error {
		_, err := s.client.AbortMultipartUpload(ctx, &sdk.AbortMultipartUploadInput{Bucket: &s.bucket, Key: key, UploadId: id})
		return err
	})
	if err == nil || fateOf(err) == missing {
		return nil
	}
	return fmt.Errorf("remove its parts: %w", err)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum is what the server holds a body to, as the header has it.
func checksum(b []byte) *string {
	sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(b, castagnoli))
	return aws.String(base64.StdEncoding.EncodeToString(sum))
}
