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
	// maxObject is the maximum object size in bytes. It exceeds the maximum size of an agent's response.
	maxObject = 40 << 20
	// bucketTimeout is the base timeout of a request.
	bucketTimeout = 10 * time.Second
	// minBytesPerSecond is the throughput that is assumed when extending the timeout for large objects.
	minBytesPerSecond = 1 << 20
)

var (
	// ErrBucket is wrapped by the error of a failed bucket request. The request may succeed later.
	ErrBucket = errors.New("the bucket")
	// ErrNoBucket is returned if a result must be read from or written to a bucket, but none is configured.
	ErrNoBucket = errors.New("no bucket is configured; an administrator has to set bucket.name in the chart, " +
		"or the flag --bucket-name")
)

// Bucket stores content in an S3-compatible bucket under NAMESPACE/DELEGATION/SHA256. Keys are content-addressed, so
// writes are idempotent, even across managers. Objects are never deleted. A nil Bucket means that none is configured.
type Bucket struct {
	// name is empty when the user's own credentials are used, in which case any bucket may be read.
	name          string
	server        v1alpha1.BucketServer
	client        minio.Core
	uploadHeaders uploadHeaders
	breaker       Breaker

	// user is set by OpenUserBucket. Such a Bucket has no client of its own, because each entry names its server.
	user *userBuckets
	// outageRemedy and refusalRemedy are appended to the error message of a failed request.
	outageRemedy  string
	refusalRemedy string
}

// upload writes the parts whose entries have a location. entries[i] must describe parts[i].
func (b *Bucket) upload(ctx context.Context, entries []v1alpha1.ArtifactStatus, parts []Part) error {
	uploaded := map[string]bool{}
	for i, entry := range entries {
		if entry.Location == "" || uploaded[entry.Location] {
			continue
		}

		key := strings.TrimPrefix(entry.Location, "s3://"+b.name+"/")
		content := parts[i].Content
		_, err := b.request(ctx, b.name, entry.Size, func(ctx context.Context) ([]byte, error) {
			return nil, b.putObject(ctx, key, content, entry.Size)
		})
		if err != nil {
			return err
		}

		uploaded[entry.Location] = true
	}
	return nil
}

func (b *Bucket) putObject(ctx context.Context, key string, content []byte, size int64) error {
	_, err := b.client.Client.PutObject(ctx, b.name, key, bytes.NewReader(content), size, minio.PutObjectOptions{
		// An interrupted multipart upload would leave billable parts behind.
		DisableMultipart:     true,
		SendContentMd5:       true,
		ServerSideEncryption: b.uploadHeaders,
	})
	return err
}

// readContent returns the content of an entry without verifying its digest.
func (b *Bucket) readContent(ctx context.Context, namespace string, entry v1alpha1.ArtifactStatus) ([]byte, error) {
	source, object, err := b.locate(namespace, entry)
	if err != nil {
		return nil, err
	}

	return source.request(ctx, object.bucket, entry.Size, func(ctx context.Context) ([]byte, error) {
		return source.getObject(ctx, object, entry)
	})
}

// checkContent is like readContent, but only asks whether the object exists.
func (b *Bucket) checkContent(ctx context.Context, namespace string, entry v1alpha1.ArtifactStatus) error {
	source, object, err := b.locate(namespace, entry)
	if err != nil {
		return err
	}

	_, err = source.request(ctx, object.bucket, 0, func(ctx context.Context) ([]byte, error) {
		_, err := source.client.StatObject(ctx, object.bucket, object.key, minio.StatObjectOptions{})
		return nil, explainMissingObject(err, entry)
	})
	return err
}

// locate returns an entry's object and the Bucket that has it, if the namespace may read that object.
func (b *Bucket) locate(namespace string, entry v1alpha1.ArtifactStatus) (*Bucket, objectRef, error) {
	if b == nil {
		return nil, objectRef{}, ErrNoBucket
	}

	object, ok := parseLocation(entry.Location)
	if !ok || !b.mayRead(namespace, object, entry) {
		return nil, objectRef{}, fmt.Errorf("%w: %q isn't a result of namespace %s in the configured bucket",
			ErrChanged, entry.Location, namespace)
	}

	source, err := b.sourceOf(entry)
	return source, object, err
}

// sourceOf returns the Bucket to read an entry from. A configured Bucket ignores the entry's server, so that a forged
// status can't redirect the credentials of the manager or the shared web UI.
func (b *Bucket) sourceOf(entry v1alpha1.ArtifactStatus) (*Bucket, error) {
	if b.user == nil {
		return b, nil
	}
	return b.user.open(entry.Server)
}

// mayRead reports whether the object belongs to the namespace and is consistent with the entry, which may be forged.
func (b *Bucket) mayRead(namespace string, object objectRef, entry v1alpha1.ArtifactStatus) bool {
	if b.name != "" && object.bucket != b.name {
		return false
	}
	if entry.Size < 0 || entry.Size > maxObject {
		return false
	}
	return object.namespace == namespace && object.digest == entry.Digest
}

func (b *Bucket) getObject(ctx context.Context, object objectRef, entry v1alpha1.ArtifactStatus) ([]byte, error) {
	body, info, _, err := b.client.GetObject(ctx, object.bucket, object.key, minio.GetObjectOptions{})
	if err != nil {
		return nil, explainMissingObject(err, entry)
	}
	defer func() { _ = body.Close() }()

	if info.Size != entry.Size {
		return nil, fmt.Errorf("%w: %s doesn't have %d bytes", ErrChanged, entry.Location, entry.Size)
	}

	content := make([]byte, entry.Size)
	_, err = io.ReadFull(body, content)
	return content, err
}

// explainMissingObject returns any other error, or nil, unchanged.
func explainMissingObject(err error, entry v1alpha1.ArtifactStatus) error {
	if minio.ToErrorResponse(err).Code != minio.NoSuchKey {
		return err
	}
	return fmt.Errorf("%w: %s doesn't exist; a lifecycle rule may have deleted it", ErrChanged, entry.Location)
}

// request calls send with a timeout, guarded by the circuit breaker. Callers hold memory and call slots that other work
// needs, so during an outage they wait only briefly for a probe, which then continues in the background.
func (b *Bucket) request(
	ctx context.Context, bucket string, size int64, send func(context.Context) ([]byte, error),
) ([]byte, error) {
	allowed, lastErr := b.breaker.begin(b.name)
	if !allowed {
		return nil, lastErr
	}

	var probeTimeout <-chan time.Time
	if lastErr != nil {
		probeTimeout = time.After(probeInterval)
	}

	var content []byte
	done := make(chan error, 1)
	go func() {
		// Detach from the caller, whose cancellation must not be mistaken for an outage.
		timeout := bucketTimeout + time.Duration(size/minBytesPerSecond)*time.Second
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()

		var err error
		content, err = send(ctx)
		done <- b.recordOutcome(bucket, err)
	}()

	select {
	case err := <-done:
		return content, err
	case <-probeTimeout:
		return nil, lastErr
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// recordOutcome reports the outcome of a request to the circuit breaker, and returns a user-facing error.
func (b *Bucket) recordOutcome(bucket string, err error) error {
	isOutage := false
	if err != nil && !errors.Is(err, ErrChanged) {
		status := minio.ToErrorResponse(err).StatusCode
		isOutage = status == 0 || status >= http.StatusInternalServerError

		remedy := b.refusalRemedy
		if isOutage {
			remedy = b.outageRemedy
		}
		err = fmt.Errorf("%w %s %s%s", ErrBucket, bucket, failureMessage(err), remedy)
	}

	b.breaker.end(b.name, err, isOutage)
	return err
}

// failureMessage describes a failed request. It omits ports and request IDs, which change every time and would
// therefore cause a status write for each failure.
func failureMessage(err error) string {
	if response := minio.ToErrorResponse(err); response.StatusCode != 0 {
		return fmt.Sprintf("responds with HTTP %d (%.64s)", response.StatusCode, response.Code)
	}
	if errors.As(err, new(*net.DNSError)) {
		return "can't be reached: DNS lookup failed"
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return "doesn't respond in time"
	}

	if opErr, ok := errors.AsType[*net.OpError](err); ok {
		err = opErr.Err
	} else if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	return "can't be reached: " + err.Error()
}

// locationPrefix returns the common prefix of a Delegation's locations.
func (b *Bucket) locationPrefix(d *v1alpha1.Delegation) string {
	return "s3://" + b.name + "/" + d.Namespace + "/" + d.Name + "/"
}

// objectLocation returns the location of the content with the given digest.
func objectLocation(prefix, digest string) string {
	return prefix + strings.TrimPrefix(digest, digestPrefix)
}

// locationPattern matches the output of objectLocation. No key segment may start with a dot, because a server might
// resolve "..".
var locationPattern = regexp.MustCompile(`^s3://([-.\w]+)/(([-a-z0-9]+)/[a-z0-9][-.a-z0-9]*/([0-9a-f]{64}))$`)

// objectRef is a parsed location. The namespace and the digest are derived from the key.
type objectRef struct {
	bucket    string
	key       string
	namespace string
	digest    string
}

func parseLocation(location string) (objectRef, bool) {
	match := locationPattern.FindStringSubmatch(location)
	if match == nil {
		return objectRef{}, false
	}

	return objectRef{
		bucket:    match[1],
		key:       match[2],
		namespace: match[3],
		digest:    digestPrefix + match[4],
	}, true
}

// uploadHeaders implements encrypt.ServerSide, which is the only way to make minio-go sign and send arbitrary headers.
type uploadHeaders http.Header

// Type implements encrypt.ServerSide.
func (uploadHeaders) Type() encrypt.Type { return encrypt.S3 }

// Marshal implements encrypt.ServerSide.
func (h uploadHeaders) Marshal(into http.Header) { maps.Copy(into, h) }
