// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var config *rest.Config

func TestMain(m *testing.M) { os.Exit(testenv.Run(m, func(c *rest.Config) { config = c })) }

// space is a namespace with a store that uses it as a manager does.
type space struct {
	*testing.T
	client.Client
	namespace string
}

func newSpace(t *testing.T) *space {
	t.Helper()
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	c, err := client.New(config, client.Options{Scheme: scheme})
	if err != nil {
		t.Fatal(err)
	}
	ns := &corev1.Namespace{}
	ns.GenerateName = "results-"
	if err := c.Create(t.Context(), ns); err != nil {
		t.Fatal(err)
	}
	return &space{T: t, Client: c, namespace: ns.Name}
}

func (s *space) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *space) delegation(name string) *v1alpha1.Delegation {
	s.Helper()
	hello := "Hello"
	d := &v1alpha1.Delegation{Spec: v1alpha1.DelegationSpec{JobSpec: v1alpha1.JobSpec{
		AgentRef: v1alpha1.AgentReference{Name: "finance"}, Message: v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &hello}}},
	}}}
	d.Namespace, d.Name = s.namespace, name
	s.must(s.Create(s.Context(), d))
	return d
}

func (s *space) store() *Store {
	return &Store{Client: s.Client, APIReader: s.Client, Breaker: &Breaker{}}
}

// limitConfigMaps sets a quota. No controller counts here: the API server admits by the status.
func (s *space) limitConfigMaps(count string) {
	s.Helper()
	const counted, probed = "count/configmaps", "count/secrets"
	none := resource.MustParse("0")
	quota := &corev1.ResourceQuota{}
	quota.Namespace, quota.Name = s.namespace, "quota"
	quota.Spec.Hard = corev1.ResourceList{counted: resource.MustParse(count), probed: none}
	s.must(s.Create(s.Context(), quota))
	quota.Status = corev1.ResourceQuotaStatus{Hard: quota.Spec.Hard, Used: corev1.ResourceList{counted: none, probed: none}}
	s.must(s.Status().Update(s.Context(), quota))
	// The API server admits by a cache. The quota is in force as soon as it refuses a Secret.
	s.must(wait.PollUntilContextTimeout(s.Context(), 10*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		err := s.Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: "probe"}}, client.DryRunAll)
		return strings.Contains(fmt.Sprint(err), "exceeded quota"), nil
	}))
}

// checkResults checks that every entry that isn't marked can be read, and returns how many are marked.
func (s *space) checkResults(r v1alpha1.Results) (truncated int) {
	s.Helper()
	reader := NewReader(s.Client, nil, s.namespace)
	for _, e := range List(r) {
		if _, err := reader.Read(s.Context(), e); errors.Is(err, ErrTruncated) {
			truncated++
		} else if err != nil {
			s.Errorf("%s: %v", e.Name, err)
		}
	}
	return truncated
}

func (s *space) listConfigMaps() []string {
	s.Helper()
	list := &corev1.ConfigMapList{}
	s.must(s.List(s.Context(), list, client.InNamespace(s.namespace)))
	var names []string
	for _, cm := range list.Items {
		names = append(names, cm.Name)
	}
	return names
}

// returned is a task in a state with texts of so many KiB, which differ by their letter.
func returned(state v1alpha1.TaskState, letter string, sizes ...int) Returned {
	task := &wire.Task{ID: "t-1", State: state}
	for i, kib := range sizes {
		content := text(strings.Repeat(letter, kib<<10))
		task.Artifacts = append(task.Artifacts, artifact(fmt.Sprint(letter, i), fmt.Sprint(letter, i), content))
	}
	return Returned{Result: &wire.Result{Outcome: wire.Accepted, Task: task}}
}

// failing is a client of a process that ends after so many writes, or whose writes fail with an error.
type failing struct {
	client.Client
	writes int
	err    error
}

func (f *failing) write(call func() error) error {
	if f.writes--; f.writes < 0 {
		return f.err
	}
	return call()
}

func (f *failing) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	return f.write(func() error { return f.Client.Create(ctx, o, opts...) })
}

func (f *failing) Update(ctx context.Context, o client.Object, opts ...client.UpdateOption) error {
	return f.write(func() error { return f.Client.Update(ctx, o, opts...) })
}

var errEnded = errors.New("the process has ended")

func TestSave_afterCrash(t *testing.T) {
	for name, next := range map[string]Returned{
		"the same results":  returned(v1alpha1.TaskStateCompleted, "a", 2000, 500),
		"other results":     returned(v1alpha1.TaskStateCompleted, "b", 1200),
		"only small result": returned(v1alpha1.TaskStateCompleted, "c", 1),
	} {
		t.Run(name, func(t *testing.T) {
			for writes := range 4 {
				s := newSpace(t)
				d := s.delegation("d")
				crashing := &Store{
					Client:    &failing{Client: s.Client, writes: writes, err: errEnded},
					APIReader: s.Client,
					Breaker:   &Breaker{},
				}
				_, err := crashing.Save(t.Context(), d.DeepCopy(), returned(v1alpha1.TaskStateCompleted, "a", 2000, 500))
				if err != nil && !errors.Is(err, errEnded) {
					t.Fatal(err)
				}
				d.Status.Phase = v1alpha1.PhaseCompleted
				used, err := s.store().Save(t.Context(), d, next)
				s.must(err)
				unused := s.store().ListUnused(t.Context(), d, &v1alpha1.DelegationStatus{}, used)
				s.must(s.Status().Update(t.Context(), d))
				s.store().Prune(t.Context(), unused)
				if marked := s.checkResults(d.Status.Results); marked > 0 || !slices.Equal(s.listConfigMaps(), used) {
					t.Errorf("after %d writes: %d entries are marked; the ConfigMaps are %q, want %q",
						writes, marked, s.listConfigMaps(), used)
				}
			}
		})
	}
}

// Temporary errors are returned, and nothing is marked because of them.
func TestSave_temporaryError(t *testing.T) {
	s := newSpace(t)
	resource := schema.GroupResource{Resource: "configmaps"}
	for _, err := range []error{
		apierrors.NewConflict(resource, "x", nil), apierrors.NewTooManyRequests("slow down", 1),
		apierrors.NewInternalError(errors.New("etcd")),
		apierrors.NewServerTimeout(resource, "create", 1), apierrors.NewServiceUnavailable("no leader"), context.DeadlineExceeded,
	} {
		d := &v1alpha1.Delegation{}
		d.Namespace, d.Name, d.UID = s.namespace, "d", "uid"
		store := &Store{Client: &failing{Client: s.Client, err: err}, APIReader: s.Client, Breaker: &Breaker{}}
		_, got := store.Save(t.Context(), d, returned(v1alpha1.TaskStateCompleted, "a", 500))
		if !errors.Is(got, err) || d.Status.Artifacts != nil {
			t.Errorf("%v: got %v and %d entries", err, got, len(d.Status.Artifacts))
		}
	}
}

// Of two managers that finish the same Delegation one writes the status. What it refers to stays as it was.
func TestSave_twoManagers(t *testing.T) {
	s := newSpace(t)
	first := s.delegation("d")
	second := first.DeepCopy()
	for _, step := range []struct {
		d      *v1alpha1.Delegation
		letter string
	}{{first, "a"}, {second, "b"}} {
		_, err := s.store().Save(t.Context(), step.d, returned(v1alpha1.TaskStateCompleted, step.letter, 1000, 100))
		s.must(err)
	}
	s.must(s.Status().Update(t.Context(), first))
	if err := s.Status().Update(t.Context(), second); !apierrors.IsConflict(err) {
		t.Errorf("the second write: %v", err)
	}
	if marked := s.checkResults(first.Status.Results); marked != 0 || first.Status.Artifacts[0].Name != "a0.txt" {
		t.Errorf("%d entries are marked, the first is %s", marked, first.Status.Artifacts[0].Name)
	}
}

func TestSave_quota(t *testing.T) {
	for _, c := range []struct {
		limit     string
		sizes     []int
		truncated int
	}{
		{"0", []int{1, 60, 600}, 1}, // 60 KiB are in the status
		{"1", []int{1, 800, 600}, 1},
		{"1", []int{500, 300}, 0},
		{"4", []int{1200, 1200, 1000}, 0},
	} {
		t.Run(fmt.Sprint(c.limit, " for ", c.sizes), func(t *testing.T) {
			s := newSpace(t)
			s.limitConfigMaps(c.limit)
			d := s.delegation("d")
			_, err := s.store().Save(t.Context(), d, returned(v1alpha1.TaskStateCompleted, "a", c.sizes...))
			s.must(err)
			s.must(s.Status().Update(t.Context(), d))
			if marked := s.checkResults(d.Status.Results); marked != c.truncated {
				t.Errorf("%d entries are marked, want %d", marked, c.truncated)
			}
			omitted := d.Status.OmittedArtifacts
			if c.truncated > 0 && (omitted == nil || !strings.Contains(omitted.Message, "exceeded quota")) {
				t.Errorf("what is missing is described as %+v", omitted)
			}
		})
	}
}

// A direct response can't be fetched again. Without a ConfigMap the status has as much of it as possible.
func TestSave_responseUnderQuota(t *testing.T) {
	s := newSpace(t)
	s.limitConfigMaps("0")
	d := s.delegation("d")
	r := Returned{Result: &wire.Result{DirectMessageParts: messageOf(text(strings.Repeat("words ", 100<<10)))}}
	_, err := s.store().Save(t.Context(), d, r)
	s.must(err)
	if e := d.Status.Artifacts[0]; len(e.Text) < 100<<10 || !e.Truncated ||
		!strings.Contains(d.Status.OmittedArtifacts.Message, "no task to fetch the rest from") {
		t.Errorf("%d bytes are kept, truncated: %t; %+v", len(e.Text), e.Truncated, d.Status.OmittedArtifacts)
	}
}

// withFiles adds so many files of three bytes to a task's artifacts.
func withFiles(r Returned, count int) Returned {
	for i := range count {
		r.Task.Artifacts = append(r.Task.Artifacts, artifact(fmt.Sprint("f", i), "", wire.ArtifactPart{Content: randomBytes(uint64(i), 3)}))
	}
	return r
}

// The keys and headers of tiny files take more room in etcd than their contents.
func TestSave_tinyFiles(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	s.write(d, new(withFiles(returned(v1alpha1.TaskStateCompleted, "a"), 30_000)), setPhase(v1alpha1.PhaseCompleted))
	if marked := s.checkResults(d.Status.Results); marked != 0 || d.Status.OmittedArtifacts != nil {
		t.Errorf("%d entries are marked: %+v", marked, d.Status.OmittedArtifacts)
	}
}

func TestSave_storeNoneWritesNoArchive(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	d.Spec.Output.Store = v1alpha1.OutputNone
	s.write(d, new(withFiles(returned(v1alpha1.TaskStateCompleted, "a", 1), 2000)), setPhase(v1alpha1.PhaseCompleted))
	omitted := d.Status.OmittedArtifacts
	if int(omitted.Truncated) != len(d.Status.Artifacts) || int64(omitted.Truncated)+omitted.Unlisted != 2001 ||
		!strings.Contains(omitted.Message, "store is None") {
		t.Errorf("%d entries, omitted %+v", len(d.Status.Artifacts), omitted)
	}
	if maps := s.listConfigMaps(); maps != nil || d.Status.Result != (v1alpha1.Result{Artifact: "a0.txt"}) {
		t.Errorf("the ConfigMaps are %q, and the result is %+v; want only the result's name", maps, d.Status.Result)
	}
}

func TestSave_questionWithManyParts(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	s.ask(d, 1, "a", slices.Repeat([]int{1}, 100)...)
	q := d.Status.Questions[0]
	names := listNames(q.Results)
	if s.checkResults(q.Results) > 0 || q.OmittedArtifacts != nil || encodedLen(q.Artifacts) > maxQuestion+2 ||
		q.Artifacts[0].Text != "Shall I?" || names[len(names)-1] != archiveName {
		t.Errorf("the question has %q in %d bytes, omitted %+v", names, encodedLen(q.Artifacts), q.OmittedArtifacts)
	}
	if d.Status.Result != (v1alpha1.Result{}) {
		t.Errorf("the question counts as the result: %+v", d.Status.Result)
	}
}

// The response to each reply can add parts. The status has to stay writable, and has to count what it lacks.
func TestSave_manyResponsesStayWithinTheLimits(t *testing.T) {
	cases := map[string]wire.ArtifactPart{
		"of entries": link("h:x"),
		"of bytes":   data(`"` + strings.Repeat("x", 1000) + `"`),
	}
	for name, part := range cases {
		t.Run(name, func(t *testing.T) {
			s := newSpace(t)
			d := s.delegation("d")
			d.Spec.Output.Store = v1alpha1.OutputNone
			s.must(s.Update(t.Context(), d))
			const responses, parts = 5, 900
			for range responses {
				r := returned(v1alpha1.TaskStateWorking, "a")
				r.Task.MessageParts = slices.Repeat(messageOf(part), parts)
				s.write(d, &r, setPhase(v1alpha1.PhaseWorking))
			}
			entries, omitted := d.Status.Artifacts, d.Status.OmittedArtifacts
			// The numbers that make the names unique are added after the packing.
			if size := encodedLen(entries); len(entries) > 2*maxEntries || size > 2*maxStatus+len("-1")*len(entries) {
				t.Errorf("%d entries take %d bytes", len(entries), size)
			}
			if len(entries)+int(omitted.Unlisted) != responses*parts || omitted.Truncated != truncatedCount(entries) {
				t.Errorf("%d entries, of which %d are marked; omitted %+v", len(entries), truncatedCount(entries), omitted)
			}
		})
	}
}

func TestSave_choosesTheResult(t *testing.T) {
	const completed, working = v1alpha1.TaskStateCompleted, v1alpha1.TaskStateWorking
	type responses = []*wire.Result
	task := func(state v1alpha1.TaskState, message string, artifacts ...wire.Artifact) *wire.Result {
		return &wire.Result{Task: &wire.Task{
			ID: "t-1", State: state, MessageParts: messageOf(text(message)), Artifacts: artifacts,
			ResultMetadata: messageOf(file(metadataName, "application/json", "[]")),
		}}
	}
	draft, report := artifact("a", "draft", text("Dear")), artifact("b", "report", text("All paid."))
	chart := artifact("c", "chart", file("", "image/png", "\x89PNG"))
	many := slices.Repeat([]wire.Artifact{chart}, maxEntries)
	huge := artifact("b", "report", text(strings.Repeat("x", 4<<20)))
	for _, c := range []struct {
		name              string
		responses         responses
		artifact, preview string
	}{
		{"the last text of the artifacts", responses{task(completed, "Done.", draft, report, chart)}, "report.txt", "All paid."},
		{"the message if no artifact is a text", responses{task(completed, "Done.", chart)}, "message.txt", "Done."},
		{"none without a text", responses{task(completed, "", chart, artifact("d", "minutes", link("https://example.com")))}, "", ""},
		{"a direct response and not its metadata",
			responses{{DirectMessageParts: messageOf(text("It is open."), file(metadataName, "application/json", "[]"))}},
			"response.txt", "It is open."},
		{"the preview ends between characters",
			responses{task(completed, strings.Repeat("€", maxPreview))}, "message.txt", strings.Repeat("€", maxPreview/3)},
		{"a truncated text", responses{task(completed, "", huge)}, "report.txt", strings.Repeat("x", maxPreview)},
		{"none after the task has failed", responses{task(working, "", report), task(v1alpha1.TaskStateFailed, "No ledger.")}, "", ""},
		{"an earlier artifact and not a later message",
			responses{task(working, "", report), task(completed, "Done.")}, "report.txt", "All paid."},
		{"a later artifact and not an earlier one",
			responses{task(working, "", draft), task(completed, "", report)}, "report.txt", "All paid."},
		{"a later message and not an earlier one", responses{task(working, "Begun."), task(completed, "Done.")}, "message-2.txt", "Done."},
		{"an earlier message if no text follows", responses{task(working, "Booked."), task(completed, "")}, "message.txt", "Booked."},
		{"never the zip file", responses{task(completed, "", slices.Concat(many, []wire.Artifact{report})...)}, "report.txt", "All paid."},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSpace(t)
			d := s.delegation("d")
			for _, ex := range c.responses {
				_, err := s.store().Save(t.Context(), d, Returned{Result: ex})
				s.must(err)
				s.must(s.Status().Update(t.Context(), d))
			}
			if want := (v1alpha1.Result{Artifact: c.artifact, Preview: c.preview}); d.Status.Result != want {
				t.Errorf("got %+v, want %+v", d.Status.Result, want)
			}
		})
	}
}

func TestSave_namespaceBeingDeleted(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	ns := &corev1.Namespace{}
	ns.Name = s.namespace
	s.must(s.Delete(t.Context(), ns))
	_, err := s.store().Save(t.Context(), d, returned(v1alpha1.TaskStateCompleted, "a", 1, 500))
	s.must(err)
	s.must(s.Status().Update(t.Context(), d))
	if marked := s.checkResults(d.Status.Results); marked != 1 || !strings.Contains(d.Status.OmittedArtifacts.Message, "being terminated") {
		t.Errorf("%d entries are marked: %+v", marked, d.Status.OmittedArtifacts)
	}
}

// The name of the ConfigMap is cut after a dot, which no hyphen may follow.
func TestSave_longName(t *testing.T) {
	s := newSpace(t)
	d := s.delegation(strings.Repeat("a", 199) + "." + strings.Repeat("b", 53))
	_, err := s.store().Save(t.Context(), d, returned(v1alpha1.TaskStateCompleted, "a", 500))
	s.must(err)
	s.must(s.Status().Update(t.Context(), d))
	if marked := s.checkResults(d.Status.Results); marked != 0 || len(d.Status.Artifacts) != 1 {
		t.Errorf("%d of %d entries are marked", marked, len(d.Status.Artifacts))
	}
}

// wrongBody replaces the body of each POST, as a bug in the operator would.
type wrongBody struct {
	next http.RoundTripper
	body string
}

func (w wrongBody) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost {
		r = r.Clone(r.Context())
		r.Header.Set("Content-Type", "application/json")
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(w.body)), int64(len(w.body))
	}
	return w.next.RoundTrip(r)
}

// No refusal holds back the status. Only those that may be the operator's mistake are errors in the log.
func TestSave_refusedConfigMap(t *testing.T) {
	for _, c := range []struct {
		name, body, user, message string
		logged                    int
	}{
		{name: "400 for a malformed body", body: `{"data":1}`, message: "cannot be handled as a ConfigMap", logged: 1},
		{name: "422 for an invalid name", body: `{"metadata":{"name":"a.-b"}}`, message: "is invalid", logged: 1},
		{name: "403 for writes and reads", body: `{}`, user: "stranger", message: "cannot create"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, faulty := newSpace(t), rest.CopyConfig(config)
			faulty.Impersonate.UserName = c.user
			faulty.Wrap(func(next http.RoundTripper) http.RoundTripper { return wrongBody{next, c.body} })
			refused, err := client.New(faulty, client.Options{Scheme: s.Scheme(), Mapper: s.RESTMapper()})
			s.must(err)
			d, logged := s.delegation("d"), 0
			logger := funcr.New(func(_, line string) { logged += strings.Count(line, `"error"=`) }, funcr.Options{})
			ctx := log.IntoContext(t.Context(), logger)
			store := &Store{Client: refused, APIReader: refused, Breaker: &Breaker{}}
			_, err = store.Save(ctx, d, returned(v1alpha1.TaskStateCompleted, "a", 1, 500))
			s.must(err)
			s.must(s.Status().Update(ctx, d))
			marked := s.checkResults(d.Status.Results)
			if marked != 1 || logged != c.logged || !strings.Contains(d.Status.OmittedArtifacts.Message, c.message) {
				t.Errorf("%d errors are logged, want %d; %d entries are marked: %+v", logged, c.logged, marked, d.Status.OmittedArtifacts)
			}
		})
	}
}

// write changes the status as a decision does. Like the controller, it then saves what the agent returned, if anything, and prunes.
func (s *space) write(d *v1alpha1.Delegation, r *Returned, change func(*v1alpha1.DelegationStatus)) {
	s.Helper()
	old := d.Status.DeepCopy()
	change(&d.Status)
	var used []string
	if r != nil {
		var err error
		d.Status.State = r.Task.State
		used, err = s.store().Save(s.Context(), d, *r)
		s.must(err)
	}
	unused := s.store().ListUnused(s.Context(), d, old, used)
	s.must(s.Status().Update(s.Context(), d))
	s.store().Prune(s.Context(), unused)
}

func setPhase(phase v1alpha1.Phase) func(*v1alpha1.DelegationStatus) {
	return func(s *v1alpha1.DelegationStatus) { s.Phase = phase }
}

// ask saves a question with artifacts of so many KiB. The status keeps the last 20 questions.
func (s *space) ask(d *v1alpha1.Delegation, number int32, letter string, sizes ...int) {
	s.Helper()
	r := returned(v1alpha1.TaskStateInputRequired, letter, sizes...)
	r.Task.MessageParts = messageOf(text("Shall I?"), data(`{"callId":"c-81"}`))
	s.write(d, &r, func(status *v1alpha1.DelegationStatus) {
		if q := status.LatestQuestion(); q == nil || q.Number != number {
			next := v1alpha1.Question{Number: number, Time: metav1.Now()}
			status.Questions = append(status.Questions[max(0, len(status.Questions)-19):], next)
		}
	})
}

func TestSave_question(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	for i := range 23 {
		s.ask(d, int32(i+1), string(rune('a'+i)), 20)
	}
	for _, q := range d.Status.Questions {
		if marked := s.checkResults(q.Results); marked > 0 || len(q.Artifacts) != 3 || q.Artifacts[1].Text != `{"callId":"c-81"}` {
			t.Errorf("question %d: %+v", q.Number, q)
		}
	}
	if maps := s.listConfigMaps(); len(maps) != 20 {
		t.Errorf("20 questions have the ConfigMaps %q", maps)
	}
}

// A question with a countdown changes each time. It keeps one ConfigMap.
func TestSave_changingQuestion(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	for i := range maxNames + 2 {
		s.ask(d, 1, string(rune('a'+i)), 20)
	}
	if maps := s.listConfigMaps(); s.checkResults(d.Status.Questions[0].Results) != 0 || len(d.Status.Questions) != 1 || len(maps) != 1 {
		t.Errorf("the questions are %+v, the ConfigMaps %q", d.Status.Questions, maps)
	}
}

// The results overwrite the oldest question if the quota is exhausted, and the question is marked as truncated.
func TestSave_resultsBeforeQuestions(t *testing.T) {
	s := newSpace(t)
	s.limitConfigMaps("2")
	d := s.delegation("d")
	s.ask(d, 1, "a", 20)
	s.ask(d, 2, "b", 20)
	s.write(d, new(returned(v1alpha1.TaskStateCompleted, "r", 500)), setPhase(v1alpha1.PhaseCompleted))
	first, second := d.Status.Questions[0], d.Status.Questions[1]
	if marked := s.checkResults(d.Status.Results); marked != 0 {
		t.Errorf("%d results are marked", marked)
	}
	if s.checkResults(first.Results) != 1 || first.OmittedArtifacts == nil || first.Artifacts[0].Text != "Shall I?" {
		t.Errorf("the first question is %+v", first)
	}
	if s.checkResults(second.Results) != 0 {
		t.Errorf("the second question is %+v", second)
	}
}

func listNames(r v1alpha1.Results) []string {
	var names []string
	for _, e := range r.Artifacts {
		names = append(names, e.Name)
	}
	return names
}

// Some agents show artifacts only in the response to a reply, while the task still works.
func TestSave_afterEarlierArtifacts(t *testing.T) {
	withMessage := returned(v1alpha1.TaskStateCompleted, "b")
	withMessage.Task.MessageParts = messageOf(text(strings.Repeat("m", 500<<10)))
	for _, c := range []struct {
		name       string
		last       Returned
		want       []string
		configMaps int
	}{
		{"a poll without artifacts removes none", returned(v1alpha1.TaskStateCompleted, "b"), []string{"a0.txt"}, 1},
		{"a poll with only a message adds it", withMessage, []string{"a0.txt", "message.txt"}, 2},
		{"a poll with artifacts replaces them", returned(v1alpha1.TaskStateCompleted, "b", 500), []string{"b0.txt"}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSpace(t)
			d := s.delegation("d")
			s.write(d, new(returned(v1alpha1.TaskStateWorking, "a", 500)), setPhase(v1alpha1.PhaseWorking))
			s.write(d, &c.last, setPhase(v1alpha1.PhaseCompleted))
			names, maps := listNames(d.Status.Results), s.listConfigMaps()
			if marked := s.checkResults(d.Status.Results); marked > 0 || !slices.Equal(names, c.want) || len(maps) != c.configMaps {
				t.Errorf("the results are %q in %q, and %d are marked; want %q in %d ConfigMaps", names, maps, marked, c.want, c.configMaps)
			}
		})
	}
}

func TestSave_questionKeepsWhatAPollLacks(t *testing.T) {
	for name, poll := range map[string]func(*space, *v1alpha1.Delegation){
		"a poll without artifacts": func(s *space, d *v1alpha1.Delegation) { s.ask(d, 1, "b") },
		"a poll without artifacts and message": func(s *space, d *v1alpha1.Delegation) {
			s.write(d, new(returned(v1alpha1.TaskStateInputRequired, "b")), setPhase(v1alpha1.PhaseInputRequired))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSpace(t)
			d := s.delegation("d")
			s.ask(d, 1, "a", 20)
			want := listNames(d.Status.Questions[0].Results)
			poll(s, d)
			kept := d.Status.Questions[0].Results
			got := listNames(kept)
			if s.checkResults(kept) > 0 || !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("the question has %q, want %q", got, want)
			}
		})
	}
}

func TestPrune_retry(t *testing.T) {
	s := newSpace(t)
	d := s.delegation("d")
	s.ask(d, 1, "a", 20)
	s.write(d, new(returned(v1alpha1.TaskStateFailed, "b", 1200)), setPhase(v1alpha1.PhasePending))
	if maps := s.listConfigMaps(); len(maps) != 3 || s.checkResults(d.Status.Results) > 0 {
		t.Fatalf("before the retry the ConfigMaps are %q, want those of the question and the results", maps)
	}
	unowned := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: "d-artifacts-3"}}
	s.must(s.Create(t.Context(), unowned))
	s.write(d, nil, func(status *v1alpha1.DelegationStatus) {
		*status = v1alpha1.DelegationStatus{Delivery: v1alpha1.DeliveryStatus{Retry: 1}}
	})
	if maps := s.listConfigMaps(); !slices.Equal(maps, []string{unowned.Name}) {
		t.Errorf("after the retry has begun the ConfigMaps are %q, want only %s, which isn't the job's", maps, unowned.Name)
	}
}

// A restore drops the owner of a ConfigMap, and gives the Delegation a new UID.
func TestRestoredConfigMapBelongsToItsDelegation(t *testing.T) {
	result := returned(v1alpha1.TaskStateCompleted, "a", 200)
	adopt := func(s *space, _ *v1alpha1.Delegation) {
		_, err := s.store().Adopt(s.Context(), client.ObjectKey{Namespace: s.namespace, Name: "d-artifacts"})
		s.must(err)
	}
	fetch := func(s *space, d *v1alpha1.Delegation) { s.write(d, &result, setPhase(v1alpha1.PhaseCompleted)) }
	expire := func(s *space, d *v1alpha1.Delegation) {
		s.write(d, nil, func(status *v1alpha1.DelegationStatus) { status.Artifacts[0].Expired = true })
		s.must(s.store().DeleteExpired(s.Context(), d))
	}
	for name, c := range map[string]struct {
		hasStatus, hasOtherOwner bool
		act                      func(*space, *v1alpha1.Delegation)
		want                     string
	}{
		"is adopted if the status names it":                    {true, false, adopt, "owned"},
		"isn't adopted without the status":                     {false, false, adopt, "untouched"},
		"is used again if the same results are fetched":        {false, false, fetch, "owned"},
		"expires before it is adopted":                         {true, false, expire, "deleted"},
		"isn't adopted if the operator didn't write it":        {true, true, adopt, "untouched"},
		"isn't used again if the operator didn't write it":     {false, true, fetch, "untouched"},
		"isn't deleted at expiry if the operator didn't write": {true, true, expire, "untouched"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSpace(t)
			old := s.delegation("d")
			fetch(s, old)
			cm, err := s.store().getConfigMap(t.Context(), old, "d-artifacts")
			s.must(err)
			if cm.OwnerReferences = nil; c.hasOtherOwner {
				cm.Annotations = nil
			}
			s.must(errors.Join(s.Update(t.Context(), cm), s.Delete(t.Context(), old)))
			d := s.delegation("d")
			if c.hasStatus {
				s.write(d, nil, func(status *v1alpha1.DelegationStatus) { *status = old.Status })
			}

			c.act(s, d)
			now, err := s.store().getConfigMap(t.Context(), d, cm.Name)
			if is := map[string]bool{
				"owned": isOwned(now, d), "untouched": now.ResourceVersion == cm.ResourceVersion, "deleted": apierrors.IsNotFound(err),
			}; !is[c.want] {
				t.Errorf("the ConfigMap is %v; want it %s", is, c.want)
			}
		})
	}
}

func TestLatePruneKeepsWhatAnotherManagerHasStored(t *testing.T) {
	for name, letter := range map[string]string{"the same results again": "a", "other results": "b"} {
		t.Run(name, func(t *testing.T) {
			s := newSpace(t)
			d := s.delegation("d")
			s.write(d, new(returned(v1alpha1.TaskStateFailed, "a", 200)), setPhase(v1alpha1.PhasePending))
			failed := d.Status
			d.Status = v1alpha1.DelegationStatus{Delivery: v1alpha1.DeliveryStatus{Retry: 1}}
			unused := s.store().ListUnused(t.Context(), d, &failed, nil)
			s.must(s.Status().Update(t.Context(), d))

			s.write(d, new(returned(v1alpha1.TaskStateCompleted, letter, 200)), setPhase(v1alpha1.PhaseCompleted))
			s.store().Prune(t.Context(), unused)
			if maps := s.listConfigMaps(); len(unused) != 1 || len(maps) != 1 || s.checkResults(d.Status.Results) > 0 {
				t.Errorf("%d ConfigMaps were unused, and %q are left; want one each", len(unused), maps)
			}
		})
	}
}

func TestBoundedMetadata(t *testing.T) {
	long := strings.Repeat("x", maxMetadata)
	for _, c := range []struct{ name, text, want string }{
		{"token counts", `{"usage":{"totalTokens":512,"costUSD":0.25}}`, `{"usage":{"costUSD":0.25,"totalTokens":512}}`},
		{"the small members stay", `{"trace":"` + long + `","tokens":7}`, `{"tokens":7,"truncated":true}`},
		{"none", ``, ``},
		{
			"deep nesting",
			`{"deep":` + strings.Repeat("[", 1500) + strings.Repeat("]", 1500) + `,"steps":4}`,
			`{"steps":4,"truncated":true}`,
		},
		{"a number that the API server refuses", `{"cost":1e999,"steps":4}`, `{"steps":4,"truncated":true}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := ""
			if kept := boundedMetadata([]byte(c.text)); kept != nil {
				got = string(kept.Raw)
			}
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

// brokenWebhook is a client whose creations fail as they do behind a webhook that is down. It counts all requests.
type brokenWebhook struct {
	client.Client
	requests int
}

func (c *brokenWebhook) Get(ctx context.Context, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
	c.requests++
	return c.Client.Get(ctx, key, o, options...)
}

func (c *brokenWebhook) Create(context.Context, client.Object, ...client.CreateOption) error {
	c.requests++
	return apierrors.NewInternalError(errors.New("failed calling webhook"))
}

func TestSaveMakesNoRequestWhileAnotherProbesTheNamespace(t *testing.T) {
	t.Parallel()
	s := newSpace(t)
	c, d := &brokenWebhook{Client: s.Client}, s.delegation("d")
	store := &Store{Client: c, APIReader: c, Breaker: &Breaker{}}
	save := func() {
		if _, err := store.Save(t.Context(), d, returned(v1alpha1.TaskStateCompleted, "a", 200)); !apierrors.IsInternalError(err) {
			t.Errorf("Save returns %v; want the webhook's error", err)
		}
	}
	save()
	store.Breaker.outages[s.namespace].probing, c.requests = true, 0
	if save(); c.requests > 0 {
		t.Errorf("Save has made %d requests; want none", c.requests)
	}
}

// returnedInHistory is a task whose only output is a text in its history.
func returnedInHistory(state v1alpha1.TaskState) Returned {
	task := &wire.Task{ID: "t-1", State: state, MessageParts: []wire.ArtifactPart{text("Net "), text("pay")}, MessageFromHistory: true}
	return Returned{Result: &wire.Result{Outcome: wire.Accepted, Task: task}}
}

func TestConfidentialQuestionFromHistoryNeedsTheBucket(t *testing.T) {
	parts := Collect(returnedInHistory(v1alpha1.TaskStateInputRequired).Result)
	if len(parts) != 1 || !(Space{Confidential: true}).needsBucket(parts[0]) {
		t.Errorf("got %+v; want one text that stays out of the cluster", parts)
	}
}

func TestSave_historyReplacesNoRecordedMessage(t *testing.T) {
	s := newSpace(t)
	for name, state := range map[string]v1alpha1.TaskState{"asks": v1alpha1.TaskStateInputRequired, "ends": v1alpha1.TaskStateCompleted} {
		d := s.delegation(name)
		d.Status.State = state
		if state.Interrupted() {
			d.Status.Phase = v1alpha1.PhaseInputRequired
			d.Status.Questions = []v1alpha1.Question{{Number: 1}}
		}

		withMessage := returned(state, "")
		withMessage.Task.MessageParts = []wire.ArtifactPart{text("Gross pay")}
		for _, response := range []Returned{withMessage, returnedInHistory(state)} {
			_, err := s.store().Save(t.Context(), d, response)
			s.must(err)
		}

		got := d.Status.Result.Preview
		if state.Interrupted() {
			got = d.Status.Questions[0].Artifacts[0].Text
		}
		if got != "Gross pay" {
			t.Errorf("%s: got %q, want the recorded message", name, got)
		}
	}
}
