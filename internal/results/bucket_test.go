// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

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
	switch content, exists := f.objects.Load(r.URL.Path); {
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
	fake, dir := &fakeS3{}, t.TempDir()
	server := httptest.NewTLSServer(fake)
	t.Cleanup(server.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, content := range map[string][]byte{"accesskey": []byte("id"), "secretkey": []byte("key"), "ca.crt": authority} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	config, flags := &BucketConfig{}, flag.NewFlagSet("manager", flag.PanicOnError)
	config.Bind(flags)
	_ = flags.Parse([]string{ // it panics on an error
		"--bucket-name=results", "--bucket-endpoint=" + server.URL, "--bucket-region=local", "--bucket-credentials-dir=" + dir,
		"--bucket-upload-header=x-amz-server-side-encryption=aws:kms",
	})
	bucket, err := config.Open()
	if err != nil {
		t.Fatal(err)
	}
	return bucket, fake
}

func returnTexts(state v1alpha1.TaskState, message string, texts ...string) Returned {
	task := &wire.Task{ID: "t-1", State: state, MessageParts: []wire.ArtifactPart{{Text: true, Content: []byte(message)}}}
	for i, text := range texts {
		parts := []wire.ArtifactPart{{Text: true, Content: []byte(text), Filename: fmt.Sprint(i)}}
		task.Artifacts = append(task.Artifacts, wire.Artifact{ID: fmt.Sprint(i), Parts: parts})
	}
	return Returned{Result: &wire.Result{Task: task}}
}

func TestOnlyWhatIsTooLargeGoesToTheBucket(t *testing.T) {
	t.Parallel()
	s := newSpace(t)
	store, d := s.store(), s.delegation("job")
	store.Bucket, _ = startBucket(t)
	texts := []string{"small", strings.Repeat("m", 10<<10), strings.Repeat("l", 4<<20)}
	_, err := store.Save(t.Context(), d, returnTexts(v1alpha1.TaskStateCompleted, "", texts...))
	s.must(err)
	for i, e := range d.Status.Artifacts {
		content, err := NewReader(s.Client, store.Bucket, s.namespace).Read(t.Context(), e)
		if err != nil || string(content) != texts[i] || (e.Location != "") != (i == 2) {
			t.Errorf("result %d has the location %q and %d bytes: %v", i, e.Location, len(content), err)
		}
	}
	if len(d.Status.Artifacts) != len(texts) || d.Status.OmittedArtifacts != nil {
		t.Errorf("results are missing: %+v", d.Status.OmittedArtifacts)
	}
}

func TestConfidentialResultsLeaveOnlyTheQuestionInTheCluster(t *testing.T) {
	t.Parallel()
	const word = "rosebud"
	s := newSpace(t)
	store, d := s.store(), s.delegation("job")
	many := strings.Fields(strings.Repeat(word+" ", 100)) // more than a question has room for, so some are zipped
	asked := returnTexts(v1alpha1.TaskStateInputRequired, "May I?", many...)
	ended := returnTexts(v1alpha1.TaskStateCompleted, word+"!", word)
	ended.Task.Metadata = []byte(`{"about":"` + word + `"}`)
	ended.Task.Artifacts[0].Parts = append(ended.Task.Artifacts[0].Parts, wire.ArtifactPart{URL: "https://example.com/" + word})
	asked.Confidential, ended.Confidential = true, true
	if _, err := store.Save(t.Context(), d, ended); !errors.Is(err, ErrNoBucket) {
		t.Fatalf("without a bucket the error is %v", err)
	}
	store.Bucket, _ = startBucket(t)

	d.Status.Phase, d.Status.State, d.Status.Questions = v1alpha1.PhaseInputRequired, asked.Task.State, []v1alpha1.Question{{Number: 1}}
	ofQuestion, err := store.Save(t.Context(), d, asked)
	s.must(err)
	d.Status.Phase, d.Status.State = v1alpha1.PhaseCompleted, ended.Task.State
	ofResults, err := store.Save(t.Context(), d, ended)
	s.must(err)
	status, _ := json.Marshal(d.Status)
	if text := string(status); strings.Contains(text, word) || !strings.Contains(text, "May I?") || !strings.Contains(text, archiveName) ||
		len(ofQuestion)+len(ofResults) > 0 || d.Status.Result.Artifact == "" {
		t.Errorf("the ConfigMaps are %q and %q, and the status is %s", ofQuestion, ofResults, status)
	}
	for _, e := range append(d.Status.Questions[0].Artifacts, d.Status.Artifacts...) {
		_, err := NewReader(s.Client, store.Bucket, s.namespace).Read(t.Context(), e)
		s.must(err)
	}
}

func TestReaderChecksLocationAndContent(t *testing.T) {
	t.Parallel()
	bucket, fake := startBucket(t)
	sum := strings.TrimPrefix(digest([]byte("paid")), "sha256:")
	for path, isReadable := range map[string]bool{
		"results/books/job/": true, "results/payroll/job/": false, "results/books-2/job/": false, "backups/books/job/": false,
		"results/books/../": false, "results/books/../payroll/job/": false, "results/books/%2e%2e/": false,
		"results/books/deleted/": false, "results/books/replaced/": false,
	} {
		fake.objects.Store("/"+path+sum, "paid")
		fake.objects.Delete("/results/books/deleted/" + sum)
		fake.objects.Store("/results/books/replaced/"+sum, "owed")
		e := v1alpha1.ArtifactStatus{Location: "s3://" + path + sum, Size: 4, Digest: "sha256:" + sum}
		_, err := NewReader(nil, bucket, "books").Read(t.Context(), e)
		if (isReadable && err != nil) || (!isReadable && !errors.Is(err, ErrChanged)) {
			t.Errorf("reading %s: %v", path, err)
		}
	}
	if got := fake.requests.Load(); got != 3 {
		t.Errorf("the server got %d requests; want only the 3 below the namespace's prefix", got)
	}
}

func TestOneRequestProbesABucketThatHasFailed(t *testing.T) {
	t.Parallel()
	bucket, fake := startBucket(t)
	upload := func() error {
		return bucket.upload(t.Context(), []v1alpha1.ArtifactStatus{{Location: "s3://results/books/job/sum"}}, []Part{{}})
	}
	fake.status.Store(http.StatusForbidden)
	if err := upload(); !errors.Is(err, ErrBucket) || len(bucket.breaker.outages) > 0 {
		t.Fatalf("a refusal, which may concern one namespace, gave %v and the outage %v", err, bucket.breaker.outages)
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
	for deadline := time.Now().Add(time.Minute); upload() != nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("uploads fail although the server is back")
		}
	}
}
