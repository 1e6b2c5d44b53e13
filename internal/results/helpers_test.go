// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var config *rest.Config

func TestMain(m *testing.M) { os.Exit(testenv.Run(m, func(c *rest.Config) { config = c })) }

// fixture is a namespace with a store that uses it as a manager does.
type fixture struct {
	*testing.T
	client.Client
	namespace string
}

func newFixture(t *testing.T) *fixture {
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

	return &fixture{T: t, Client: c, namespace: ns.Name}
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) delegation(name string) *v1alpha1.Delegation {
	f.Helper()

	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: f.namespace, Name: name}}
	d.Spec.AgentRef.Name = "finance"
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Hello")}}

	f.must(f.Create(f.Context(), d))
	return d
}

func (f *fixture) store() *Store {
	return &Store{Client: f.Client, APIReader: f.Client, Breaker: &Breaker{}}
}

// limitConfigMaps sets a quota. No controller counts here: the API server admits by the status.
func (f *fixture) limitConfigMaps(count string) {
	f.Helper()

	const counted = "count/configmaps"
	const probed = "count/secrets"
	none := resource.MustParse("0")

	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: f.namespace, Name: "quota"}}
	quota.Spec.Hard = corev1.ResourceList{counted: resource.MustParse(count), probed: none}
	f.must(f.Create(f.Context(), quota))

	quota.Status = corev1.ResourceQuotaStatus{Hard: quota.Spec.Hard, Used: corev1.ResourceList{counted: none, probed: none}}
	f.must(f.Status().Update(f.Context(), quota))

	// The API server admits by a cache. The quota is in force as soon as it refuses a Secret.
	f.must(wait.PollUntilContextTimeout(f.Context(), 10*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		err := f.Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: f.namespace, Name: "probe"}}, client.DryRunAll)
		return strings.Contains(fmt.Sprint(err), "exceeded quota"), nil
	}))
}

// write changes the status as a decision does. Like the controller, it then saves what the agent returned, if anything, and prunes.
func (f *fixture) write(d *v1alpha1.Delegation, r *Returned, change func(*v1alpha1.DelegationStatus)) {
	f.Helper()
	old := d.Status.DeepCopy()
	change(&d.Status)

	var used []string
	if r != nil {
		d.Status.State = r.Task.State
		used = f.save(d, *r)
	}

	unused := f.store().ListUnused(f.Context(), d, old, used)
	f.updateStatus(d)
	f.store().Prune(f.Context(), unused)
}

func setPhase(phase v1alpha1.Phase) func(*v1alpha1.DelegationStatus) {
	return func(status *v1alpha1.DelegationStatus) { status.Phase = phase }
}

// ask saves a question with artifacts of so many KiB. The status keeps the last 20 questions.
func (f *fixture) ask(d *v1alpha1.Delegation, number int32, letter string, sizes ...int) {
	f.Helper()
	r := returned(v1alpha1.TaskStateInputRequired, letter, sizes...)
	r.Task.MessageParts = messageOf(text("Shall I?"), data(`{"callId":"c-81"}`))

	f.write(d, &r, func(status *v1alpha1.DelegationStatus) {
		if q := status.LatestQuestion(); q == nil || q.Number != number {
			next := v1alpha1.Question{Number: number, Time: metav1.Now()}
			status.Questions = append(status.Questions[max(0, len(status.Questions)-19):], next)
		}
	})
}

func (f *fixture) listConfigMaps() []string {
	f.Helper()
	list := &corev1.ConfigMapList{}
	f.must(f.List(f.Context(), list, client.InNamespace(f.namespace)))

	var names []string
	for _, cm := range list.Items {
		names = append(names, cm.Name)
	}
	return names
}

// checkTruncated checks how many entries are marked as truncated, and that all others can be read.
func (f *fixture) checkTruncated(r v1alpha1.Results, want int) {
	f.Helper()

	truncated := 0
	reader := NewReader(f.Client, nil, f.namespace)
	for _, entry := range List(r) {
		_, err := reader.Read(f.Context(), entry)
		if errors.Is(err, ErrTruncated) {
			truncated++
		} else if err != nil {
			f.Errorf("reading %s: %v", entry.Name, err)
		}
	}

	assert.Equal(f.T, "the number of truncated entries", truncated, want)
}

func listNames(r v1alpha1.Results) []string {
	var names []string
	for _, e := range r.Artifacts {
		names = append(names, e.Name)
	}
	return names
}

// save returns the names of the ConfigMaps in use.
func (f *fixture) save(d *v1alpha1.Delegation, r Returned) []string {
	f.Helper()

	used, err := f.store().Save(f.Context(), d, r)
	f.must(err)

	return used
}

func (f *fixture) updateStatus(d *v1alpha1.Delegation) {
	f.Helper()
	f.must(f.Status().Update(f.Context(), d))
}

func (f *fixture) checkConfigMaps(want ...string) {
	f.Helper()

	if diff := cmp.Diff(want, f.listConfigMaps(), cmpopts.EquateEmpty()); diff != "" {
		f.Errorf("ConfigMaps (-want +got):\n%s", diff)
	}
}

func checkText(t *testing.T, entry v1alpha1.ArtifactStatus, want string) {
	t.Helper()

	if entry.Text != want {
		t.Errorf("the text of %s is %q, want %q", entry.Name, entry.Text, want)
	}
}

func checkMainResult(t *testing.T, d *v1alpha1.Delegation, want v1alpha1.Result) {
	t.Helper()

	if diff := cmp.Diff(want, d.Status.Result); diff != "" {
		t.Errorf("status.result (-want +got):\n%s", diff)
	}
}

func checkNothingOmitted(t *testing.T, r v1alpha1.Results) {
	t.Helper()

	if r.OmittedArtifacts != nil {
		t.Errorf("omittedArtifacts is %+v, want none", r.OmittedArtifacts)
	}
}

func checkOmissionCause(t *testing.T, r v1alpha1.Results, want string) {
	t.Helper()

	if got := omittedOf(t, r).Message; !strings.Contains(got, want) {
		t.Errorf("the message of omittedArtifacts is %q, want it to contain %q", got, want)
	}
}

func omittedOf(t *testing.T, r v1alpha1.Results) *v1alpha1.OmittedArtifacts {
	t.Helper()

	if r.OmittedArtifacts == nil {
		t.Fatal("omittedArtifacts isn't set")
	}

	return r.OmittedArtifacts
}
