// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// These pins aren't in internal/results, because the short run of make test leaves that package out.

func TestStoredConfigMapNames(t *testing.T) {
	long := strings.Repeat("a", 253)
	asking := v1alpha1.DelegationStatus{State: v1alpha1.TaskStateInputRequired, Questions: []v1alpha1.Question{{Number: 2}}}

	tests := map[string]struct {
		job    string
		status v1alpha1.DelegationStatus
		bytes  int
		want   string
	}{
		"results are named after their job": {job: "pay", bytes: 100 << 10, want: "pay-artifacts"},
		"further ConfigMaps are numbered":   {job: "pay", bytes: 1500 << 10, want: "pay-artifacts pay-artifacts-2"},
		"a question has its number":         {job: "pay", status: asking, bytes: 100 << 10, want: "pay-question-2"},
		"a long name is shortened":          {job: long, bytes: 100 << 10, want: long[:200] + "-32859a3ab65a-artifacts"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: "finance", Name: tc.job}, Status: tc.status}

			names, err := newStore(nil).Save(t.Context(), d, newReport(tc.bytes))
			if err != nil {
				t.Fatal(err)
			}

			assert.Stored(t, "the list of ConfigMaps", strings.Join(names, " "), tc.want)
		})
	}
}

// A job that uses another job's result refers to it by this name.
func TestStoredResultNames(t *testing.T) {
	csv := wire.ArtifactPart{MediaType: "text/csv", Content: []byte("a,b")}
	parts := []results.Part{
		{ArtifactPart: csv, Title: "Q3 report"},
		{ArtifactPart: csv, Title: "Q3 report"},
		{ArtifactPart: csv, ArtifactID: "ledger"},
		{ArtifactPart: csv, ArtifactID: "0b9f6c1e-52a7-4c0d-9d55-3f1f2a6b7c8d"},
	}

	var names []string
	for _, entry := range results.Describe(parts) {
		names = append(names, entry.Name)
	}

	assert.Stored(t, "the list of names", strings.Join(names, " "), "Q3-report.csv Q3-report-2.csv ledger.csv artifact.csv")
}

// A job may also refer to a result by the file name that users see.
func TestStoredResultFileNames(t *testing.T) {
	csv := wire.ArtifactPart{MediaType: "text/csv", Content: []byte("a,b")}
	var parts []results.Part
	for _, title := range []string{"Q3 report", "q3 report", "Übersicht.txt", "reports/Q3: final?", "ledger"} {
		parts = append(parts, results.Part{ArtifactPart: csv, Title: title})
	}

	names := results.FileNames(results.Describe(parts))

	assert.Stored(t, "the list of file names", strings.Join(names, "|"),
		"Q3 report.csv|q3 report-2.csv|Übersicht.txt|Q3- final-.csv|ledger.csv")
}

func TestStoredResultDigestAndBucketKey(t *testing.T) {
	const hash = "9834876dcfb05cb167a5c24953eba58c4ac89b1adf57f28f2f9d09af107ee8f0"
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: "finance", Name: "pay"}}
	report := newReport(3)
	report.Confidential = true

	if _, err := newStore(newBucket(t)).Save(t.Context(), d, report); err != nil {
		t.Fatal(err)
	}

	assert.Stored(t, "the digest", d.Status.Artifacts[0].Digest, "sha256:"+hash)
	assert.Stored(t, "the location", d.Status.Artifacts[0].Location, "s3://results/finance/pay/"+hash)
}

func newStore(bucket *results.Bucket) *results.Store {
	c := fake.NewClientBuilder().Build()
	return &results.Store{Client: c, APIReader: c, Breaker: &results.Breaker{}, Bucket: bucket}
}

// newBucket returns a bucket on a server that accepts every upload.
func newBucket(t *testing.T) *results.Bucket {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)

	config := results.BucketConfig{Name: "results", Endpoint: server.URL, Region: "eu", CredentialsDir: t.TempDir()}
	for _, name := range []string{"accesskey", "secretkey"} {
		if err := os.WriteFile(filepath.Join(config.CredentialsDir, name), []byte("test"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	bucket, err := config.Open()
	if err != nil {
		t.Fatal(err)
	}
	return bucket
}

func newReport(bytes int) results.Returned {
	part := wire.ArtifactPart{MediaType: "text/csv", Text: true, Content: []byte(strings.Repeat("a", bytes))}
	task := &wire.Task{Artifacts: []wire.Artifact{{ID: "report", Parts: []wire.ArtifactPart{part}}}}
	return results.Returned{Result: &wire.Result{Task: task}}
}
