// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const inBucket, inCluster = v1alpha1.OutputBucket, v1alpha1.OutputConfigMap

// The steps share one server and run one after another, because some stop the server or measure etcd.
func TestBucket(t *testing.T) {
	if *weed == "" {
		t.Skip("run make test-bucket")
	}
	s3 := startS3(t)
	logIn(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T, *s3Server)
	}{
		{"etcd stays small", testEtcdStaysSmall},
		{"large results are saved and passed on", testLargeResults},
		{"confidential results are nowhere in the cluster", testConfidentialResults},
		{"the guide to a large result", testLargeResultJob},
		{"the guide to a confidential prompt", testConfidentialJob},
		{"message waits until a bucket is configured", testMissingBucket},
		{"shared page serves only what the user may read", testSharedWebUI},
		{"manager is killed around each upload", testCrashes},
		{"jobs wait while the bucket hangs or is stopped", testOutages},
	} {
		t.Run(step.name, func(t *testing.T) { step.run(t, s3) })
	}
}

func testEtcdStaysSmall(t *testing.T, s3 *s3Server) {
	const jobs, size, limit = 200, 3_000_000, 5_000_000
	l := newLab(t)
	l.StartManager(s3.flags(s3.url)...)
	l.AwaitManagerStart()
	measure := func() float64 { // the size of the database file, which has all revisions and Events
		found := regexp.MustCompile(`(?m)^apiserver_storage_size_bytes\S* (\S+)`).FindStringSubmatch(l.Kubectl("get", "--raw", "/metrics"))
		bytes, err := strconv.ParseFloat(found[1], 64)
		check(t, err)
		return bytes
	}
	before := measure()
	for i := range jobs {
		name := fmt.Sprint("report-", i)
		l.Create(l.job(name, inBucket, func() object { return inState("COMPLETED", "", fill(name, size)) }).Build())
	}
	for i := range jobs {
		l.AwaitWithin(10*time.Minute, fmt.Sprint("report-", i), "its result is in the bucket", func(d *v1alpha1.Delegation) bool {
			return d.Status.Phase == v1alpha1.PhaseCompleted && d.Status.Artifacts[0].Size == size
		})
	}
	growth := measure() - before
	t.Logf("%d results of %d bytes grew etcd by %.2f MB", jobs, size, growth/1e6)
	if objects := len(s3.list(t, l.Namespace+"/")); growth <= 0 || growth >= limit || objects != jobs {
		t.Errorf("etcd grew by %.0f bytes, and the bucket has %d objects; want less than %d, and %d", growth, objects, limit, jobs)
	}
}

func testLargeResults(t *testing.T, s3 *s3Server) {
	l := newLab(t)
	manager := l.StartManager(s3.flags(s3.url)...)
	huge, large := fill("huge", 20*mib), fill("large", 5*mib)
	l.Create(l.job("huge", inCluster, completed("A summary.", huge)).Build(), l.job("large", inCluster, completed(large)).Build(),
		l.follower("after-large", "large"), l.follower("after-huge", "huge"))

	status, sum := l.AwaitPhase("huge", v1alpha1.PhaseCompleted).Status, fmt.Sprintf("%x", sha256.Sum256([]byte(huge)))
	if e := status.Artifacts[1]; e.Digest != "sha256:"+sum || e.Size != 20*mib || e.Location != "s3://results/"+l.Namespace+"/huge/"+sum ||
		status.Artifacts[0].Text != "A summary." || status.OmittedArtifacts != nil {
		t.Errorf("the results are %+v; want the summary in the status and the rest in the bucket", status.Results)
	}
	l.requireSaved("huge", "A summary.", huge)
	l.AwaitPhase("after-large", v1alpha1.PhaseCompleted)
	if got, _ := l.received.Load("after-large"); got != large {
		t.Error("the next agent didn't get the result of 5 MiB")
	}
	l.AwaitReason("after-huge", v1alpha1.ReasonInvalidSpec, "has 20971520 bytes", "url part")
	t.Logf("the manager took at most %d MiB", manager.PeakMemory()/mib)

	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		t.Setenv(name, "")
	}
	home := t.TempDir()
	t.Setenv("AWS_PROFILE", "work")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(home, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(home, "credentials"))
	check(t, os.WriteFile(filepath.Join(home, "config"), []byte("[profile work]\nendpoint_url = "+s3.url), 0o600))
	if ran := l.Plugin("", "artifacts", "large", "--show", "part-0.txt"); ran.Code == 0 ||
		!strings.Contains(ran.Stderr, "set AWS_ACCESS_KEY_ID") {
		t.Errorf("without credentials the plugin says %.300q; want what to set", ran.Output)
	}
	keys := fmt.Sprintf("[work]\naws_access_key_id = %s\naws_secret_access_key = %s", accessKey, secretKey)
	check(t, os.WriteFile(filepath.Join(home, "credentials"), []byte(keys), 0o600))
	l.requireSaved("large", large)
}

func testConfidentialResults(t *testing.T, s3 *s3Server) {
	const word = "rosebud"
	l := newLab(t)
	manager := l.StartManager(append(s3.flags(s3.url), "--log-level=debug-3")...)
	notifier, notifications := l.startNotifier()
	var polls, showsAfterReply atomic.Int32
	everywhere := func() object {
		if polls.Add(1) < 3 {
			return inState("WORKING", "so far: "+word, word)
		}
		task := inState("COMPLETED", "finally: "+word, word, fill(word, 100_000))
		task["metadata"] = object{"summary": word}
		task["artifacts"] = append(task["artifacts"].([]object), object{"artifactId": "more", "description": word, "parts": []object{
			{"url": "https://files.example.com/" + word}, {"data": object{"name": word}, "metadata": object{"about": word}},
			{"raw": base64.StdEncoding.EncodeToString([]byte(word + "\xff"))},
		}})
		return task
	}
	asks := func(question, reply string) func() object {
		return func() object {
			if _, hasReply := l.received.Load(reply); hasReply && question == "" && showsAfterReply.Add(1) == 1 {
				return message("in response to the reply: " + word)
			} else if hasReply {
				return inState("COMPLETED", "sent: "+word, word)
			}
			return inState("INPUT_REQUIRED", question, "a draft: "+word)
		}
	}
	histories := map[string]func(func(*v1alpha1.Delegation) bool) []*v1alpha1.Delegation{}
	for _, job := range []*harness.DelegationBuilder{
		l.job("everywhere", inBucket, everywhere),
		l.job("direct", inBucket, func() object { return message(word) }),
		l.job("fails", inBucket, func() object { return inState("FAILED", "gave up at "+word, word) }).Retry(1, time.Second),
		l.job("asks", inBucket, asks("May I send the draft?", "Yes.")),
		l.job("asks-without-words", inBucket, asks("", "Go on.")),
		l.job("public", inCluster, completed("sled")),
	} {
		d := job.Build()
		histories[d.Name] = l.WatchVersions(d.Name)
		l.Create(d)
	}
	l.AwaitQuestion("asks", 1)
	l.AwaitQuestion("asks-without-words", 1)
	if got := l.Get("asks").Status.Question; got != "May I send the draft?" {
		t.Errorf("status.question is %q; want the agent's question", got)
	}
	seen := l.Kubectl("get", "configmaps", "-o", "yaml")
	if ran := l.Plugin("", "reply", "asks", "Yes."); ran.Code != 0 {
		t.Fatalf("replying: %s", ran.Output)
	}
	l.Create(l.Reply("go-on", "asks-without-words", "Go on.").Build())
	l.AwaitPhase("go-on", v1alpha1.PhaseCompleted)
	for _, read := range histories {
		for _, version := range read(func(d *v1alpha1.Delegation) bool { return d.Status.Phase.Finished() }) {
			text, err := json.Marshal(version)
			check(t, err)
			seen += string(text) + "\n"
		}
	}
	l.requireSaved("everywhere", word, fill(word, 100_000))
	l.requireSaved("fails", word)
	l.requireSaved("asks", word)
	harness.Eventually(t, harness.Patience, "the Events are written", func(context.Context) (bool, string) {
		events := l.Kubectl("get", "events", "--field-selector=involvedObject.name=fails")
		return strings.Contains(events, "Failed"), events
	})
	harness.Eventually(t, harness.Patience, "each job's end is notified", func(context.Context) (bool, string) {
		sent := notifications()
		return strings.Count(sent, "on-completed") == len(histories)-1 && strings.Contains(sent, "on-failure") &&
			strings.Contains(sent, "on-question") && strings.Contains(sent, "sled"), sent
	})
	manager.Stop()
	seen += notifications() + notifier.Output()

	kinds := strings.Join(strings.Fields(l.Kubectl("api-resources", "--verbs=list", "-o", "name")), ",")
	seen += l.Kubectl("get", kinds, "--all-namespaces", "--show-managed-fields", "-o", "yaml") + manager.Output()
	maps := &corev1.ConfigMapList{}
	check(t, l.Client.List(t.Context(), maps))
	for _, cm := range maps.Items {
		seen += fmt.Sprintf("%s\n", cm.BinaryData) // YAML has it as base64
	}
	if !strings.Contains(seen, "sled") || len(l.Get("fails").Status.RetryHistory) != 1 {
		t.Error("the search doesn't find the result that isn't confidential, or no retry is on record")
	}
	for line := range strings.Lines(seen) {
		if strings.Contains(line, word) {
			t.Errorf("an object, a log or a notification has the confidential word: %.3000s", line)
		}
	}
}

func testMissingBucket(t *testing.T, s3 *s3Server) {
	l := newLab(t)
	manager := l.StartManager()
	l.Create(l.job("secret", inBucket, completed("Paid.")).Build())
	d := l.AwaitReason("secret", v1alpha1.ReasonInvalidSpec, "bucket.name")
	manager.Stop()
	if _, isSent := l.received.Load("secret"); isSent || d.Status.Phase != v1alpha1.PhasePending {
		t.Fatalf("the message wasn't held back: %s", harness.Describe(d))
	}
	l.StartManager(s3.flags(s3.url)...)
	l.AwaitPhase("secret", v1alpha1.PhaseCompleted)
	l.requireSaved("secret", "Paid.")
}

func testSharedWebUI(t *testing.T, s3 *s3Server) {
	ours, theirs := newLab(t), newLab(t)
	tokens := map[*lab]string{}
	for l, text := range map[*lab]string{ours: "Our report.", theirs: "Their report."} {
		l.StartManager(s3.flags(s3.url)...)
		l.Create(l.job("report", inBucket, completed(text)).Build())
		l.Kubectl("create", "serviceaccount", "reader")
		l.Kubectl("create", "role", "reader", "--verb=get,list,watch", "--resource=delegations,remoteagents")
		l.Kubectl("create", "rolebinding", "reader", "--role=reader", "--serviceaccount="+l.Namespace+":reader")
		tokens[l] = strings.TrimSpace(l.Kubectl("create", "token", "reader"))
		l.AwaitPhase("report", v1alpha1.PhaseCompleted)
	}
	address := harness.FreeAddress(t)
	ours.StartPlugin(append([]string{"ui", "--shared=" + address}, s3.flags(s3.url)...)...).AwaitOutput("Listening")
	download := func(user *lab) (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet,
			"http://"+address+"/file/"+ours.Namespace+"/report/result/part-0.txt", nil)
		check(t, err)
		req.Header.Set("Authorization", "Bearer "+tokens[user])
		resp, err := http.DefaultClient.Do(req)
		check(t, err)
		defer func() { _ = resp.Body.Close() }()
		body, err := io.ReadAll(resp.Body)
		check(t, err)
		return resp.StatusCode, string(body)
	}
	if status, body := download(ours); body != "Our report." {
		t.Errorf("a reader gets HTTP %d and %q; want the file", status, body)
	}
	if status, body := download(theirs); status != http.StatusForbidden || strings.Contains(body, "Our report.") {
		t.Errorf("a reader of another namespace gets HTTP %d and %q; want 403", status, body)
	}

	read := ours.Get("report")
	forged := read.DeepCopy()
	forged.Status.Artifacts = theirs.Get("report").Status.Artifacts
	check(t, ours.Client.Status().Patch(t.Context(), forged, client.MergeFrom(read)))
	if status, body := download(ours); status == http.StatusOK || strings.Contains(body, "Their report.") {
		t.Errorf("a forged location gets HTTP %d and %q; want an error", status, body)
	}
	ours.Create(ours.follower("thief", "report"))
	ours.AwaitReason("thief", v1alpha1.ReasonRejected, "isn't a result of namespace "+ours.Namespace)
}

func testCrashes(t *testing.T, s3 *s3Server) {
	texts := []string{fill("first", mib), "Second."}
	for upload := range len(texts) {
		for _, when := range []string{"before", "after"} {
			t.Run(fmt.Sprintf("%s upload %d", when, upload+1), func(t *testing.T) {
				t.Parallel()
				l := newLab(t)
				var uploads atomic.Int32
				reached, killed := make(chan struct{}), make(chan struct{})
				flags := s3.flags(s3.startRelay(t, func(forward func()) {
					isPlanned := int(uploads.Add(1)) == upload+1
					if !isPlanned || when == "after" {
						forward()
					}
					if isPlanned {
						close(reached)
						select {
						case <-killed:
						case <-t.Context().Done():
						}
					}
				}))
				manager := l.StartManager(flags...)
				l.Create(l.job("report", inBucket, completed(texts...)).Build())
				harness.AwaitClosed(t, reached, "the upload reaches the relay")
				manager.Kill()
				close(killed)
				if d := l.Get("report"); d.Status.Phase.Finished() || len(d.Status.Artifacts) > 0 {
					t.Errorf("the status was written before the uploads ended: %s", harness.Describe(d))
				}

				l.StartManager(flags...)
				var want []string
				for _, e := range l.AwaitPhase("report", v1alpha1.PhaseCompleted).Status.Artifacts {
					want = append(want, e.Location)
				}
				l.requireSaved("report", texts...)
				if slices.Sort(want); !slices.Equal(s3.list(t, l.Namespace+"/"), want) {
					t.Errorf("the bucket has %q; want only %q", s3.list(t, l.Namespace+"/"), want)
				}
			})
		}
	}
}

func testOutages(t *testing.T, s3 *s3Server) {
	l := newLab(t)
	l.StartManager(s3.flags(s3.url)...)
	l.Create(l.job("source", inBucket, completed("Paid.")).Build())
	l.AwaitPhase("source", v1alpha1.PhaseCompleted)
	for _, outage := range []struct {
		name, says string
		begin, end func()
	}{
		{"hangs", "doesn't respond in time", func() { s3.Pause() }, func() { s3.Resume() }},
		{"stopped", "can't be reached", func() { s3.Kill() }, func() { s3.start(t) }},
	} {
		// Responses of this size take the namespace's only reservation of memory.
		text, waiting := fill(outage.name, mib), []string{outage.name + "-1", outage.name + "-2", outage.name + "-3"}
		outage.begin()
		for _, name := range waiting {
			l.Create(l.job(name, inBucket, completed(text)).Build())
		}
		for _, name := range waiting {
			l.AwaitReason(name, v1alpha1.ReasonResultsNotStored, "the bucket results "+outage.says)
		}
		follower, other := outage.name+"-follower", outage.name+"-other"
		l.Create(l.follower(follower, "source"), l.job(other, inCluster, completed(text)).Build())
		l.AwaitReason(follower, v1alpha1.ReasonResultsNotStored, "can't be read: the bucket results")
		l.AwaitPhase(other, v1alpha1.PhaseCompleted)

		outage.end()
		for _, name := range waiting {
			l.AwaitPhase(name, v1alpha1.PhaseCompleted)
			l.requireSaved(name, text)
		}
		l.AwaitPhase(follower, v1alpha1.PhaseCompleted)
	}
	l.Delete(l.Get("source"))
	l.AwaitGone(l.Delegation("source").Build())
	if len(s3.list(t, l.Namespace+"/source/")) != 1 {
		t.Error("the result was deleted with its Delegation")
	}
}
