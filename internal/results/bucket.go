// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// maxObject is the size of the largest object, in bytes. It exceeds the largest response of an agent.
	maxObject = 40 << 20
	// A request may take bucketTimeout, and one more second for each minBytesPerSecond of its content.
	bucketTimeout, minBytesPerSecond = 10 * time.Second, 1 << 20
)

var (
	// ErrBucket says that a request to the bucket has failed. It may succeed later.
	ErrBucket = errors.New("the bucket")
	// ErrNoBucket says that a result is in a bucket, or has to go there, and that no bucket is configured.
	ErrNoBucket = errors.New("no bucket is configured; an administrator has to set bucket.name in the chart, " +
		"or the flag --bucket-name")
)

// location matches what locatePrefix and locate write, and captures bucket, key, namespace and digest. No segment
// begins with a dot, because some servers resolve "..".
var location = regexp.MustCompile(`^s3://([-.\w]+)/(([-a-z0-9]+)/[a-z0-9][-.a-z0-9]*/([0-9a-f]{64}))$`)

// Bucket keeps contents in an S3-compatible bucket, as NAMESPACE/DELEGATION/SHA256. A key names its content, so a write
// can be repeated, also by another manager. It deletes nothing. A nil Bucket is one that isn't configured.
type Bucket struct {
	// name is empty if the credentials are the user's own, who may then read from any bucket.
	name          string
	client        minio.Core
	uploadHeaders uploadHeaders
	// remedy ends the message of a failed request.
	remedy string
	// unusable says why there is no client.
	unusable error
	breaker  Breaker
}

// uploadHeaders implements encrypt.ServerSide, which is the S3 client's only way to sign and send any header.
type uploadHeaders http.Header

// Type implements encrypt.ServerSide.
func (uploadHeaders) Type() encrypt.Type { return encrypt.S3 }

// Marshal implements encrypt.ServerSide.
func (h uploadHeaders) Marshal(into http.Header) { maps.Copy(into, h) }

// locatePrefix returns how the locations of a Delegation's contents begin; empty without a bucket.
func (b *Bucket) locatePrefix(d *v1alpha1.Delegation) string {
	if b == nil {
		return ""
	}
	return "s3://" + b.name + "/" + d.Namespace + "/" + d.Name + "/"
}

func locate(prefix, digest string) string { return prefix + strings.TrimPrefix(digest, "sha256:") }

// upload writes the parts whose entries have a location. The entries are in the order of the parts.
func (b *Bucket) upload(ctx context.Context, entries []v1alpha1.ArtifactStatus, parts []Part) error {
	isWritten := map[string]bool{"": true}
	for i, e := range entries {
		if isWritten[e.Location] {
			continue
		}
		key, content := strings.TrimPrefix(e.Location, "s3://"+b.name+"/"), parts[i].Content
		_, err := b.request(ctx, b.name, e.Size, func(ctx context.Context) ([]byte, error) {
			// An interrupted multipart upload would leave pieces behind that cost money.
			options := minio.PutObjectOptions{
				DisableMultipart: true, SendContentMd5: true, ServerSideEncryption: b.uploadHeaders,
			}
			_, err := b.client.Client.PutObject(ctx, b.name, key, bytes.NewReader(content), e.Size, options)
			return nil, err
		})
		if err != nil {
			return err
		}
		isWritten[e.Location] = true
	}
	return nil
}

// readContent returns the unchecked content of an entry. The entry may be forged, so its location has to be below the
// namespace's prefix.
func (b *Bucket) readContent(ctx context.Context, namespace string, e v1alpha1.ArtifactStatus) ([]byte, error) {
	if b == nil {
		return nil, ErrNoBucket
	}
	found := location.FindStringSubmatch(e.Location)
	if found == nil || (b.name != "" && found[1] != b.name) || found[3] != namespace || "sha256:"+found[4] != e.Digest ||
		e.Size < 0 || e.Size > maxObject {
		return nil, fmt.Errorf("%w: %q isn't a result of namespace %s in the configured bucket", ErrChanged, e.Location,
			namespace)
	}
	return b.request(ctx, found[1], e.Size, func(ctx context.Context) ([]byte, error) {
		body, object, _, err := b.client.GetObject(ctx, found[1], found[2], minio.GetObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return nil, fmt.Errorf("%w: %s doesn't exist; a lifecycle rule may have deleted it", ErrChanged, e.Location)
		} else if err != nil {
			return nil, err
		}
		defer func() { _ = body.Close() }()
		if object.Size != e.Size {
			return nil, fmt.Errorf("%w: %s doesn't have %d bytes", ErrChanged, e.Location, e.Size)
		}
		content := make([]byte, e.Size)
		_, err = io.ReadFull(body, content)
		return content, err
	})
}

// request calls send with a time limit. Callers hold memory and slots that other work needs, so they don't wait for a
// server that has just failed: one request at a time probes it in the background, and the others fail immediately.
func (b *Bucket) request(
	ctx context.Context, bucket string, size int64, send func(context.Context) ([]byte, error),
) ([]byte, error) {
	if b.unusable != nil {
		return nil, b.unusable
	}
	canSend, lastErr := b.breaker.begin(b.name)
	if !canSend {
		return nil, lastErr
	}
	var giveUp <-chan time.Time
	if lastErr != nil {
		giveUp = time.After(probeInterval)
	}
	var content []byte
	done := make(chan error, 1)
	go func() { // a caller that leaves must not look like an outage
		limit := bucketTimeout + time.Duration(size/minBytesPerSecond)*time.Second
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		defer cancel()
		var err error
		content, err = send(ctx)
		done <- b.end(bucket, err)
	}()
	select {
	case err := <-done:
		return content, err
	case <-giveUp:
		return nil, lastErr
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// end records the outcome of a request, and returns the error for people.
func (b *Bucket) end(bucket string, err error) error {
	isOutage := false
	if err != nil && !errors.Is(err, ErrChanged) {
		status := minio.ToErrorResponse(err).StatusCode
		isOutage = status == 0 || status >= http.StatusInternalServerError
		err = fmt.Errorf("%w %s %s%s", ErrBucket, bucket, describeFailure(err), b.remedy)
	}
	b.breaker.end(b.name, err, isOutage)
	return err
}

// describeFailure leaves out ports and request ids. They differ each time, and each difference would be a status write.
func describeFailure(err error) string {
	if response := minio.ToErrorResponse(err); response.StatusCode != 0 {
		return fmt.Sprintf("responds with HTTP %d (%.64s)", response.StatusCode, response.Code)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return "doesn't respond in time"
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		err = e.Err
	} else if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	return "can't be reached: " + err.Error()
}
