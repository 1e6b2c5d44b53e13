// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestManifestForGitHoldsItsMessageIDAndCanBeAppliedTwice(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	args := []string{
		"create", "x", "--agent", "finance", "--text", "Hello", "--data", `{"n": 9007199254740993}`, "--accept", "text/csv",
		"--label", "month=2026-09", "-o", "yaml", "--ttl", "30d", "--deadline", "15m", "--input-timeout", "2d", "--retries", "3",
		"--safe-to-repeat",
	}

	ran := s.Plugin("", append(args, "--dry-run=client")...)

	requireExitCode(t, ran, exitSuccess)
	assert.Omits(t, "stdout", ran.Stdout, "status", "namespace", "author")
	assert.Equal(t, "standard error", ran.Stderr, "")
	assert.Equal(t, "Delegations after a dry run", s.Kubectl("get", "dlg", "-o", "name"), "")

	manifest := &v1alpha1.Delegation{}
	if err := yaml.UnmarshalStrict([]byte(ran.Stdout), manifest); err != nil {
		t.Fatalf("parsing the manifest: %v\n%s", err, ran.Stdout)
	}
	assert.Equal(t, "length of the messageId", len(manifest.Spec.MessageID), 36)

	path := writeInput(t, "x.yaml", ran.Stdout)
	s.Kubectl("apply", "-f", path)
	s.Kubectl("apply", "-f", path)

	job := s.Get("x")
	assert.Equal(t, "messageId", job.Spec.MessageID, manifest.Spec.MessageID)
	assert.Equal(t, "TTL", *job.Spec.TTLSecondsAfterFinished, 30*24*3600)
	assert.Equal(t, "deadline", *job.Spec.ActiveDeadlineSeconds, 15*60)
	assert.Equal(t, "retry limit", job.Spec.Retry.Limit, 3)
	assert.Equal(t, "safeToRepeat", job.Spec.SafeToRepeat, true)
	assert.Equal(t, "input timeout", job.Spec.InputTimeout.Duration, 48*time.Hour)
	assert.Equal(t, "label", job.Labels["month"], "2026-09")
	assert.Contains(t, "the data", string(job.Spec.Message.Parts[1].Data.Raw), "9007199254740993")

	again := s.Plugin("", append(args, "--dry-run=server", "-n", s.Namespace)...)

	requireExitCode(t, again, exitSuccess)
	assert.Contains(t, "stdout", again.Stdout, "messageId: "+manifest.Spec.MessageID)
}

func TestCreateTakesAnAgentOfAnotherNamespace(t *testing.T) {
	t.Parallel()

	t.Run("a created job leaves its messageId to the operator", func(t *testing.T) {
		s := cluster.Space(t)
		owner := cluster.Space(t)
		owner.Create(owner.RemoteAgent(unusedURL).Build())

		ran := requireOutput(t, s, "create y --text Hello -o name --agent "+owner.Namespace+"/finance", exitSuccess)

		assert.Equal(t, "standard output", ran.Stdout, namePrefix+"y\n")
		spec := s.Get("y").Spec
		assert.Equal(t, "namespace of the agent", spec.AgentRef.Namespace, owner.Namespace)
		assert.Equal(t, "messageId", spec.MessageID, "")
	})

	t.Run("a manifest doesn't need the agent to exist", func(t *testing.T) {
		s := cluster.Space(t)

		expectOutput(t, s, "create z --agent other/finance --text Hello --dry-run=client -o yaml", exitSuccess,
			"namespace: other", "messageId: ")
	})
}

func TestStandardInputBecomesAPart(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())

	t.Run("text becomes a text part without a file name", func(t *testing.T) {
		part := createFromStandardInput(t, s.In(t), "text", "+ line\n")

		assert.Equal(t, "text", part.Text, new("+ line\n"))
		assert.Equal(t, "file name", part.Filename, "")
	})

	t.Run("binary input becomes a raw part", func(t *testing.T) {
		part := createFromStandardInput(t, s.In(t), "binary", "\xff\x00")

		assert.Equal(t, "content", string(part.Raw), "\xff\x00")
	})

	t.Run("large input is stored outside the job", func(t *testing.T) {
		part := createFromStandardInput(t, s.In(t), "large", strings.Repeat("+ line\n", 100_000))

		if part.ValueFrom == nil {
			t.Error("the part is inline, want valueFrom")
		}
	})

	t.Run("empty input is an error", func(t *testing.T) {
		expectOutput(t, s.In(t), "create --agent finance --file -", exitError, "standard input is empty")
	})

	t.Run("only one flag can read it", func(t *testing.T) {
		ran := s.In(t).Plugin("Hello", "create", "--agent", "finance", "--text", "-", "--file", "-")

		assert.Contains(t, "stderr", ran.Stderr, "only once")
	})
}

func TestGeneratedNameRepeatsOnlyWithTheMessageID(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	const create = "create --agent finance --text Hello"

	expectOutput(t, s, create, exitSuccess, "created")
	expectOutput(t, s, create, exitSuccess, "created")

	expectOutput(t, s, create+" --message-id Event:4711", exitSuccess, "created")
	expectOutput(t, s, create+" --message-id Event:4711", exitSuccess, "unchanged")
}

func TestRepeatedCreateFollowsOnlyTheSameMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build(), s.RemoteAgent(unusedURL).Named("other").Build())
	const create = `create x --agent finance --data {"z":1.0,"a":[9007199254740993,null,"<"]} --from-artifact extract/invoices.csv`

	requireOutput(t, s, create, exitSuccess, "created")

	source := s.Get("x").Spec.Message.Parts[2].ValueFrom.ArtifactRef
	assert.Equal(t, "artifactRef", source, &v1alpha1.ArtifactReference{Delegation: "extract", Name: "invoices.csv"})

	s.Kubectl("patch", "dlg", "x", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed"}}`)

	t.Run("the same message succeeds, and --wait reports the outcome", func(t *testing.T) {
		expectOutput(t, s.In(t), create, exitSuccess, "x unchanged")
		expectOutput(t, s.In(t), create+" --wait", exitFailed, "x unchanged")
	})

	fieldOfFlag := map[string]string{
		"--text more":       "message",
		"--agent other":     "agentRef",
		"--message-id m":    "messageId",
		"--context-id c":    "contextId",
		"--accept text/csv": "acceptedOutputModes",
	}
	for flags, field := range fieldOfFlag {
		t.Run("a different spec."+field+" is refused", func(t *testing.T) {
			expectOutput(t, s.In(t), create+" --wait "+flags, exitError, "different spec."+field+":")
		})
	}

	t.Run("--store has to match the job's store", func(t *testing.T) {
		expectOutput(t, s.In(t), create+" --store ConfigMap", exitSuccess, "x unchanged")
		expectOutput(t, s.In(t), create+" --store Bucket", exitError, "spec.output.store stays ConfigMap")
	})

	t.Run("the same messageId finds the job", func(t *testing.T) {
		const createEvent = "create event-1 --message-id event-1 --agent finance --text Hello"

		expectOutput(t, s.In(t), createEvent, exitSuccess, "event-1 created")
		expectOutput(t, s.In(t), createEvent, exitSuccess, "event-1 unchanged")
	})

	t.Run("a repetition doesn't move notAfter", func(t *testing.T) {
		s := s.In(t)
		const createDated = "create dated --agent finance --text Hello --not-after "
		requireOutput(t, s, createDated+"1h", exitSuccess, "dated created")
		want := s.Get("dated").Spec.NotAfter.Unix()

		expectOutput(t, s, createDated+"7d", exitSuccess, "dated unchanged")

		assert.Equal(t, "notAfter", s.Get("dated").Spec.NotAfter.Unix(), want)
	})

	t.Run("a reply with the same text is another message", func(t *testing.T) {
		s := s.In(t)
		s.Create(s.ReplyTo("reply", "x", harness.AnyDigest, "Yes").Build())

		expectOutput(t, s, "create reply --agent finance --text Yes --wait", exitError, "different spec.continues:")
	})

	t.Run("a refinement with the same text is another message", func(t *testing.T) {
		s := s.In(t)
		expectOutput(t, s, "refine x Yes", exitSuccess, "x-refine-1 created")

		expectOutput(t, s, "create x-refine-1 --agent finance --text Yes --wait", exitError, "different spec.refines:")
	})
}

func TestCreateFromCopiesMessageAndSettingsButNoOneTimeFields(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	source := retryTwice(batchJob(s, "x", ""))
	source.Spec.ContextID = "c-1"
	source.Spec.ActiveDeadlineSeconds = new(int64(60))
	source.Spec.Author = "admin"
	source.Annotations = map[string]string{"a2a.delegation.dev/notified": "x"}
	source.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: "owner", UID: "1"}}
	s.Create(source)
	s.Patch("x", `{"spec":{"attempted":true,"suspend":true,"cancel":true,"notAfter":"2020-01-01T00:00:00Z",
		"resolution":{"action":"Abandon","attempt":1},"retryRequest":{"number":1,"messageId":"x"}}}`)

	t.Run("the copy has its own author and metadata", func(t *testing.T) {
		s := s.In(t)
		want := source.Spec
		want.MessageID = ""
		want.Author = "anna"

		expectOutput(t, s, "create again --from x --label copy=true --as anna --as-group system:masters", exitSuccess, "again created")

		again := s.Get("again")
		assert.Equal(t, "spec", again.Spec, want)
		assert.Equal(t, "labels", again.Labels, map[string]string{"copy": "true"})
		assert.Equal(t, "annotations", again.Annotations, nil)
		assert.Equal(t, "owners", again.OwnerReferences, nil)
	})

	t.Run("the copy can have its own notAfter", func(t *testing.T) {
		expectOutput(t, s.In(t), "create dated --from x --not-after 2130-01-01T00:00:00Z -o yaml", exitSuccess, "2130-01-01T00:00:00Z")
	})

	t.Run("a manifest has no author", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "create draft --from x --dry-run=client -o yaml", exitSuccess)

		assert.Omits(t, "the output", ran.Output, "author")
	})

	t.Run("a reply can't be copied", func(t *testing.T) {
		s := s.In(t)
		s.Create(s.ReplyTo("reply", "x", harness.AnyDigest, "Yes").Build())

		expectOutput(t, s, "create other --from reply", exitError, "specify its job, x")
	})
}

func TestCreatedMessageIsUndeliveredAfterAnOutage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent("").Endpoint("http://" + harness.FreeAddress(t)).Build())
	expectOutput(t, s, "create x --agent finance --text Hello", exitSuccess)
	s.Kubectl("patch", "dlg", "x", "--type=merge", "-p", `{"spec":{"deliveryDeadline":"2s"}}`)

	s.StartManager()

	expectOutput(t, s, "watch x", exitFailed, "Undelivered")
}

func TestRefinementOfAConfidentialJobIsConfidential(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	job := s.Delegation("x").With(func(spec *v1alpha1.DelegationSpec) { spec.Output.Store = v1alpha1.OutputBucket }).Build()
	createWithStatus(t, s, job, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "t"})

	requireOutput(t, s, "refine x Again", exitSuccess, "created")

	assert.Equal(t, "store of the refinement", s.Get("x-refine-1").Spec.Output.Store, v1alpha1.OutputBucket)
}

func TestJobThatReadsAConfidentialResultIsConfidential(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	source := s.Delegation("x").With(func(spec *v1alpha1.DelegationSpec) { spec.Output.Store = v1alpha1.OutputBucket }).Build()
	source.Labels = map[string]string{"batch": "pay"}
	s.Create(s.RemoteAgent("http://127.0.0.1:9").Build(), source)

	for name, tc := range map[string]struct {
		flags string
		want  v1alpha1.OutputStore
	}{
		"artifact": {flags: "--from-artifact x", want: v1alpha1.OutputBucket},
		"batch":    {flags: "--from-results batch=pay", want: v1alpha1.OutputBucket},
		"chosen":   {flags: "--from-artifact x --store ConfigMap", want: v1alpha1.OutputConfigMap},
	} {
		requireOutput(t, s, "create "+name+" --agent "+source.Spec.AgentRef.Name+" --text Summarize "+tc.flags, exitSuccess, "created")

		assert.Equal(t, "store with "+tc.flags, s.Get(name).Spec.Output.Store, tc.want)
	}
}

// createFromStandardInput creates a job with --file -, and returns the only part of its message.
func createFromStandardInput(t *testing.T, s *harness.Space, name, input string) v1alpha1.Part {
	t.Helper()

	ran := s.Plugin(input, "create", name, "--agent", "finance", "--file", "-")
	requireExitCode(t, ran, exitSuccess)

	parts := s.Get(name).Spec.Message.Parts
	if len(parts) != 1 {
		t.Fatalf("the message has %d parts, want 1", len(parts))
	}

	return parts[0]
}
