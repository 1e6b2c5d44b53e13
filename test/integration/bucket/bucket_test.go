// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func testEtcdStaysSmall(t *testing.T, s3 *s3Server) {
	const (
		jobs      = 200
		size      = 3_000_000
		maxGrowth = 5_000_000
	)
	f := newFixture(t)
	f.StartManager(s3.flags(s3.url)...)
	f.AwaitManagerStart()
	before := etcdSize(f)

	for i := range jobs {
		name := fmt.Sprint("report-", i)
		f.Create(f.job(name, inBucket, func() object { return inState("COMPLETED", "", fill(name, size)) }).Build())
	}
	for i := range jobs {
		f.AwaitWithin(10*time.Minute, fmt.Sprint("report-", i), "its result is in the bucket", func(d *v1alpha1.Delegation) bool {
			return d.Status.Phase == v1alpha1.PhaseCompleted && d.Status.Artifacts[0].Size == size
		})
	}

	growth := etcdSize(f) - before
	t.Logf("%d results of %d bytes grew etcd by %.2f MB", jobs, size, growth/1e6)
	if growth <= 0 || growth >= maxGrowth {
		t.Errorf("etcd grew by %.0f bytes, want more than 0 and less than %d", growth, maxGrowth)
	}
	assert.Equal(t, "number of objects", len(s3.list(t, f.Namespace+"/")), jobs)
}

func testLargeResults(t *testing.T, s3 *s3Server) {
	f := newFixture(t)
	manager := f.StartManager(s3.flags(s3.url)...)
	huge := fill("huge", 20*mib)
	large := fill("large", 5*mib)

	f.Create(
		f.job("huge", inCluster, completed("A summary.", huge)).Build(),
		f.job("large", inCluster, completed(large)).Build(),
		f.follower("after-large", "large"),
		f.follower("after-huge", "huge"),
	)

	// The summary stays in the status, and the rest goes to the bucket.
	status := f.AwaitPhase("huge", v1alpha1.PhaseCompleted).Status
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(huge)))
	assert.Equal(t, "summary", status.Artifacts[0].Text, "A summary.")
	assert.Equal(t, "digest", status.Artifacts[1].Digest, "sha256:"+sum)
	assert.Equal(t, "size", status.Artifacts[1].Size, 20*mib)
	assert.Equal(t, "location", status.Artifacts[1].Location, "s3://results/"+f.Namespace+"/huge/"+sum)
	assert.Equal(t, "omitted artifacts", status.OmittedArtifacts, nil)
	f.requireSaved("huge", "A summary.", huge)

	// A result is passed on if it fits into a message.
	f.AwaitPhase("after-large", v1alpha1.PhaseCompleted)
	if got, _ := f.received.Load("after-large"); got != large {
		t.Error("the next agent didn't get the result of 5 MiB")
	}
	f.AwaitReason("after-huge", v1alpha1.ReasonInvalidSpec, "has 20971520 bytes", "url part")
	t.Logf("the manager took at most %d MiB", manager.PeakMemory()/mib)

	// The plugin also finds its credentials in an AWS profile.
	home := t.TempDir()
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_PROFILE", "work")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(home, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(home, "credentials"))
	writeFile(t, filepath.Join(home, "config"), "[profile work]\nendpoint_url = "+s3.url)

	ran := f.Plugin("", "artifacts", "large", "--show", "part-0.txt")
	if ran.Code == 0 || !strings.Contains(ran.Stderr, "set AWS_ACCESS_KEY_ID") {
		t.Errorf("without credentials the plugin says %.300q; want what to set", ran.Output)
	}

	keys := fmt.Sprintf("[work]\naws_access_key_id = %s\naws_secret_access_key = %s", accessKey, secretKey)
	writeFile(t, filepath.Join(home, "credentials"), keys)
	f.requireSaved("large", large)
}

func testMissingBucket(t *testing.T, s3 *s3Server) {
	f := newFixture(t)
	manager := f.StartManager()

	f.Create(f.job("secret", inBucket, completed("Paid.")).Build())
	d := f.AwaitReason("secret", v1alpha1.ReasonInvalidSpec, "bucket.name")
	manager.Stop()

	if _, isSent := f.received.Load("secret"); isSent || d.Status.Phase != v1alpha1.PhasePending {
		t.Fatalf("the message wasn't held back: %s", harness.Describe(d))
	}

	f.StartManager(s3.flags(s3.url)...)
	f.AwaitPhase("secret", v1alpha1.PhaseCompleted)
	f.requireSaved("secret", "Paid.")
}

func testSharedWebUI(t *testing.T, s3 *s3Server) {
	ours := newFixture(t)
	ourToken := createReportAndReader(ours, s3, "Our report.")
	theirs := newFixture(t)
	theirToken := createReportAndReader(theirs, s3, "Their report.")

	address := harness.FreeAddress(t)
	ours.StartPlugin(append([]string{"ui", "--shared=" + address}, s3.flags(s3.url)...)...).AwaitOutput("Listening")
	ourReport := "http://" + address + "/file/" + ours.Namespace + "/report/result/part-0.txt"

	t.Run("a reader gets the file", func(t *testing.T) {
		_, body := download(t, ourReport, ourToken)

		assert.Equal(t, "file", body, "Our report.")
	})

	t.Run("a reader of another namespace is refused", func(t *testing.T) {
		status, body := download(t, ourReport, theirToken)

		if status != http.StatusForbidden || strings.Contains(body, "Our report.") {
			t.Errorf("got HTTP %d and %q; want 403 without the report", status, body)
		}
	})

	read := ours.Get("report")
	forged := read.DeepCopy()
	forged.Status.Artifacts = theirs.Get("report").Status.Artifacts
	check(t, ours.Client.Status().Patch(t.Context(), forged, client.MergeFrom(read)))

	t.Run("a forged location isn't served", func(t *testing.T) {
		status, body := download(t, ourReport, ourToken)

		if status == http.StatusOK || strings.Contains(body, "Their report.") {
			t.Errorf("got HTTP %d and %q; want an error without the report", status, body)
		}
	})

	t.Run("a forged location isn't passed on to an agent", func(t *testing.T) {
		s := ours.In(t)

		s.Create(ours.follower("thief", "report"))

		s.AwaitReason("thief", v1alpha1.ReasonRejected, "isn't a result of namespace "+ours.Namespace)
	})
}

// etcdSize returns the size of the database file, which has all revisions and Events.
func etcdSize(f *fixture) float64 {
	f.t.Helper()

	metrics := f.Kubectl("get", "--raw", "/metrics")
	match := regexp.MustCompile(`(?m)^apiserver_storage_size_bytes\S* (\S+)`).FindStringSubmatch(metrics)
	if match == nil {
		f.t.Fatal("the API server has no metric apiserver_storage_size_bytes")
	}

	size, err := strconv.ParseFloat(match[1], 64)
	check(f.t, err)

	return size
}

// createReportAndReader completes the job report, and returns the token of an account that may read it.
func createReportAndReader(f *fixture, s3 *s3Server, text string) string {
	f.StartManager(s3.flags(s3.url)...)
	f.Create(f.job("report", inBucket, completed(text)).Build())

	f.Kubectl("create", "serviceaccount", "reader")
	f.Kubectl("create", "role", "reader", "--verb=get,list,watch", "--resource=delegations,remoteagents")
	f.Kubectl("create", "rolebinding", "reader", "--role=reader", "--serviceaccount="+f.Namespace+":reader")
	f.AwaitPhase("report", v1alpha1.PhaseCompleted)

	return strings.TrimSpace(f.Kubectl("create", "token", "reader"))
}

func download(t *testing.T, address, token string) (int, string) {
	t.Helper()

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	check(t, err)
	req.Header.Set("Authorization", "Bearer "+token)

	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(resp.Body)
	check(t, err)

	return resp.StatusCode, string(body)
}
