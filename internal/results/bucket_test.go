// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestOnlyWhatIsTooLargeGoesToTheBucket(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := f.delegation("job")
	store := f.store()
	store.Bucket, _ = startBucket(t)
	large := strings.Repeat("l", 4<<20)
	texts := []string{"small", strings.Repeat("m", 10<<10), large}

	_, err := store.Save(t.Context(), d, returnTexts(v1alpha1.TaskStateCompleted, "", texts...))
	f.must(err)

	checkNothingOmitted(t, d.Status.Results)
	if got := len(d.Status.Artifacts); got != len(texts) {
		t.Fatalf("the status has %d entries, want %d", got, len(texts))
	}
	for i, entry := range d.Status.Artifacts {
		content, err := NewReader(f.Client, store.Bucket, f.namespace).Read(t.Context(), entry)
		f.must(err)

		if string(content) != texts[i] {
			t.Errorf("result %d has %d bytes, want the %d that were saved", i, len(content), len(texts[i]))
		}
		if wantInBucket := texts[i] == large; (entry.Location != "") != wantInBucket {
			t.Errorf("result %d has the location %q, want it in the bucket: %t", i, entry.Location, wantInBucket)
		}
	}
}

func TestConfidentialResultsNeedABucket(t *testing.T) {
	t.Parallel()
	f := newFixture(t)

	_, err := f.store().Save(t.Context(), f.delegation("job"), confidentialResult("rosebud"))

	if !errors.Is(err, ErrNoBucket) {
		t.Errorf("the error is %v, want %v", err, ErrNoBucket)
	}
}

func TestConfidentialResultsLeaveOnlyTheQuestionInTheCluster(t *testing.T) {
	t.Parallel()
	const secret = "rosebud"
	f := newFixture(t)
	d := f.delegation("job")
	store := f.store()
	store.Bucket, _ = startBucket(t)

	// The question has no room for so many parts, so some are zipped.
	asked := returnTexts(v1alpha1.TaskStateInputRequired, "May I?", slices.Repeat([]string{secret}, 100)...)
	asked.Confidential = true
	d.Status.Phase = v1alpha1.PhaseInputRequired
	d.Status.State = v1alpha1.TaskStateInputRequired
	d.Status.Questions = []v1alpha1.Question{{Number: 1}}
	ofQuestion, err := store.Save(t.Context(), d, asked)
	f.must(err)

	d.Status.Phase = v1alpha1.PhaseCompleted
	d.Status.State = v1alpha1.TaskStateCompleted
	ofResults, err := store.Save(t.Context(), d, confidentialResult(secret))
	f.must(err)

	status, err := json.Marshal(d.Status)
	f.must(err)
	if strings.Contains(string(status), secret) {
		t.Errorf("the status contains %q: %s", secret, status)
	}
	for _, want := range []string{"May I?", archiveName} {
		if !strings.Contains(string(status), want) {
			t.Errorf("the status lacks %q: %s", want, status)
		}
	}
	if used := slices.Concat(ofQuestion, ofResults); len(used) > 0 {
		t.Errorf("the ConfigMaps are %q, want none", used)
	}
	if d.Status.Result.Artifact == "" {
		t.Error("the status names no main result")
	}

	for _, entry := range slices.Concat(d.Status.Questions[0].Artifacts, d.Status.Artifacts) {
		_, err := NewReader(f.Client, store.Bucket, f.namespace).Read(t.Context(), entry)
		f.must(err)
	}
}

func TestReaderChecksLocationAndContent(t *testing.T) {
	t.Parallel()
	sum := strings.TrimPrefix(digest([]byte("paid")), "sha256:")

	cases := map[string]struct {
		path string
		// stored is the object's content. The object doesn't exist if it is empty.
		stored       string
		wantErr      error
		wantRequests int32
	}{
		"reads an object of its namespace":       {path: "results/books/job/", stored: "paid", wantRequests: 1},
		"notices a deleted object":               {path: "results/books/job/", wantErr: ErrChanged, wantRequests: 1},
		"notices a replaced object":              {path: "results/books/job/", stored: "owed", wantErr: ErrChanged, wantRequests: 1},
		"refuses another namespace":              {path: "results/payroll/job/", stored: "paid", wantErr: ErrChanged},
		"refuses a namespace with a longer name": {path: "results/books-2/job/", stored: "paid", wantErr: ErrChanged},
		"refuses another bucket":                 {path: "backups/books/job/", stored: "paid", wantErr: ErrChanged},
		"refuses the parent directory":           {path: "results/books/../", stored: "paid", wantErr: ErrChanged},
		"refuses a path through the parent":      {path: "results/books/../payroll/job/", stored: "paid", wantErr: ErrChanged},
		"refuses an escaped parent directory":    {path: "results/books/%2e%2e/", stored: "paid", wantErr: ErrChanged},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			bucket, fake := startBucket(t)
			if tc.stored != "" {
				fake.objects.Store("/"+tc.path+sum, tc.stored)
			}
			entry := v1alpha1.ArtifactStatus{Location: "s3://" + tc.path + sum, Size: 4, Digest: "sha256:" + sum}

			_, err := NewReader(nil, bucket, "books").Read(t.Context(), entry)

			if !errors.Is(err, tc.wantErr) {
				t.Errorf("the error is %v, want %v", err, tc.wantErr)
			}
			if got := fake.requests.Load(); got != tc.wantRequests {
				t.Errorf("the server got %d requests, want %d", got, tc.wantRequests)
			}
		})
	}
}

func TestOneRequestProbesABucketThatHasFailed(t *testing.T) {
	t.Parallel()
	bucket, fake := startBucket(t)
	upload := func() error {
		return bucket.upload(t.Context(), []v1alpha1.ArtifactStatus{{Location: "s3://results/books/job/sum"}}, []Part{{}})
	}

	// A refusal may concern only one namespace, so it is no outage.
	fake.status.Store(http.StatusForbidden)
	if err := upload(); !errors.Is(err, ErrBucket) {
		t.Fatalf("a refused upload returns %v, want %v", err, ErrBucket)
	}
	if len(bucket.breaker.outages) > 0 {
		t.Fatalf("the outages after a refusal are %v, want none", bucket.breaker.outages)
	}

	fake.status.Store(http.StatusServiceUnavailable)
	_ = upload()

	fake.hang.Lock()
	bucket.breaker.outages[bucket.name].failedAt = time.Time{} // the next probe is due
	for range 10 {
		if err := upload(); err == nil || !strings.Contains(err.Error(), "the bucket results responds with HTTP 503") {
			t.Errorf("during the probe an upload returned %v; want the last error", err)
		}
	}
	if got := fake.requests.Load(); got > 3 {
		t.Errorf("the server got %d requests; want one probe after the first two", got)
	}

	fake.status.Store(0)
	fake.hang.Unlock()
	canUpload := func(context.Context) (bool, error) { return upload() == nil, nil }
	if err := wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, time.Minute, true, canUpload); err != nil {
		t.Fatalf("uploads fail although the server is back: %v", err)
	}
}

// confidentialResult has the secret in its message, an artifact, a link and its metadata.
func confidentialResult(secret string) Returned {
	r := returnTexts(v1alpha1.TaskStateCompleted, secret+"!", secret)
	r.Task.Metadata = []byte(`{"about":"` + secret + `"}`)
	r.Task.Artifacts[0].Parts = append(r.Task.Artifacts[0].Parts, wire.ArtifactPart{URL: "https://example.com/" + secret})
	r.Confidential = true
	return r
}

func returnTexts(state v1alpha1.TaskState, message string, texts ...string) Returned {
	task := &wire.Task{ID: "t-1", State: state, MessageParts: []wire.ArtifactPart{{Text: true, Content: []byte(message)}}}
	for i, text := range texts {
		parts := []wire.ArtifactPart{{Text: true, Content: []byte(text), Filename: fmt.Sprint(i)}}
		task.Artifacts = append(task.Artifacts, wire.Artifact{ID: fmt.Sprint(i), Parts: parts})
	}
	return Returned{Result: &wire.Result{Task: task}}
}

// fakeS3 keeps objects in memory. make test-bucket runs a real server.
type fakeS3 struct {
	objects  sync.Map
	requests atomic.Int32
	// status, if set, is the response to every request.
	status atomic.Int32
	// hang is locked while requests hang.
	hang sync.RWMutex
}

func (f *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.requests.Add(1)
	f.hang.RLock()
	defer f.hang.RUnlock()

	body, _ := io.ReadAll(r.Body)
	content, exists := f.objects.Load(r.URL.Path)

	switch {
	case f.status.Load() != 0:
		w.WriteHeader(int(f.status.Load()))
	case r.Method == http.MethodPut && r.Header.Get("X-Amz-Server-Side-Encryption") != "aws:kms": // as many policies demand
		w.WriteHeader(http.StatusForbidden)
	case r.Method == http.MethodPut:
		f.objects.Store(r.URL.Path, string(body))
	case exists:
		http.ServeContent(w, r, "", time.Now(), strings.NewReader(content.(string)))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func startBucket(t *testing.T) (*Bucket, *fakeS3) {
	t.Helper()

	fake := &fakeS3{}
	server := httptest.NewTLSServer(fake)
	t.Cleanup(server.Close)

	dir := t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	writeFile(t, filepath.Join(dir, "ca.crt"), string(authority))
	writeFile(t, filepath.Join(dir, "accesskey"), "id")
	writeFile(t, filepath.Join(dir, "secretkey"), "key")

	bucket := openBucket(t,
		"--bucket-name=results",
		"--bucket-endpoint="+server.URL,
		"--bucket-region=local",
		"--bucket-credentials-dir="+dir,
		"--bucket-upload-header=x-amz-server-side-encryption=aws:kms",
	)

	return bucket, fake
}

func TestSilentNameServerIsNotReportedAsASlowBucket(t *testing.T) {
	const want = "can't be reached: DNS lookup failed"

	if got := failureMessage(&net.DNSError{Err: "i/o timeout", IsTimeout: true}); got != want {
		t.Errorf("failureMessage() = %q, want %q", got, want)
	}
}
