// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

const (
	// maxQuestions is how many questions a status has, and maxQuestion how much each takes, in bytes of JSON.
	maxQuestions = 20
	maxQuestion  = 8 << 10
	// maxMetadata is how much of a task's metadata is kept, in bytes of JSON.
	maxMetadata = 8 << 10
	// maxWait is how long a Delegation waits for the results of the one that made its task.
	maxWait = time.Minute
)

// ErrWait says that the Delegation that made the task hasn't stored its results yet. Save succeeds within a minute.
var ErrWait = errors.New("waits for the results of the Delegation that made the task")

// Returned is what an agent returned with a question or with the end of a task.
type Returned struct {
	*outbox.Exchange
	// At is when the response came, and Now the present time.
	At, Now time.Time
	// Fetch is the request that the agent answers with the task; empty if there is none.
	Fetch string
	// Maker is the Delegation that made the task; nil if it's the same one, or gone.
	Maker *v1alpha1.Delegation
}

// Save stores what an agent returned and describes it in the status of d, which the caller writes next. It returns the names of the
// ConfigMaps that the results are in.
//
// An error is temporary: call Save again. If the API server refuses for good, the status says what is missing. A crash before the
// status is written loses nothing, since the next call stores the same again.
func (s *Store) Save(ctx context.Context, d *v1alpha1.Delegation, r Returned) ([]string, error) {
	if r.Task != nil {
		d.Status.TaskMetadata = readMetadata(r.Task.Metadata)
	}
	if r.Maker != nil && r.Maker.Status.TaskID != d.Status.TaskID {
		r.Maker = nil
	}
	if r.Task != nil && r.Task.State.Interrupted() {
		return nil, s.saveQuestion(ctx, d, r)
	}
	if r.Maker != nil {
		if isShared, err := s.share(ctx, d, r); isShared || err != nil {
			return nil, err
		}
	}
	kept, used, err := s.keep(ctx, d, r, spaceFor(d, "artifacts", maxStatus), maxConfigMaps, listQuestionMaps(d))
	if err != nil {
		return nil, err
	}
	truncateQuestions(d, used)
	d.Status.Results = kept
	return used, nil
}

// saveQuestion stores a question. Its ConfigMap is its own, so that the results never have to be packed together with it.
func (s *Store) saveQuestion(ctx context.Context, d *v1alpha1.Delegation, r Returned) error {
	number := d.Status.Interruptions
	space := spaceFor(d, questionPurpose(number), maxQuestion)
	kept, _, err := s.keep(ctx, d, r, space, 1, nil)
	if err != nil {
		return err
	}
	q := v1alpha1.Question{Number: number, Time: metav1.Time{Time: r.At.Truncate(time.Second)}, Preview: d.Status.Question, Results: kept}
	if last := len(d.Status.Questions) - 1; last >= 0 && d.Status.Questions[last].Number == number {
		q.Time, q.AnsweredBy = d.Status.Questions[last].Time, d.Status.Questions[last].AnsweredBy
		d.Status.Questions = d.Status.Questions[:last]
	}
	q.Digest = outbox.DigestOpenQuestion(&d.Status)
	limit := maxQuestions
	if r.Maker != nil {
		limit = 1 // the Delegation that made the task has the others, but it may be deleted before somebody replies
	}
	d.Status.Questions = append(d.Status.Questions, q)
	d.Status.Questions = d.Status.Questions[max(0, len(d.Status.Questions)-limit):]
	return nil
}

// questionPurpose is the part of a ConfigMap's name that tells the questions apart.
func questionPurpose(number int32) string { return fmt.Sprintf("question-%d", number) }

// share refers d to the results of the Delegation that made the task. It reports false if d has to store its own.
func (s *Store) share(ctx context.Context, d *v1alpha1.Delegation, r Returned) (bool, error) {
	maker := &v1alpha1.Delegation{} // the cache may have only a part of it
	if err := s.Live.Get(ctx, client.ObjectKeyFromObject(r.Maker), maker); err != nil {
		return false, client.IgnoreNotFound(err)
	}
	switch {
	case maker.UID != r.Maker.UID, maker.DeletionTimestamp != nil, maker.Spec.Output != d.Spec.Output:
		return false, nil
	case !maker.Status.Phase.Finished() && r.Now.Sub(r.At) < maxWait:
		return false, ErrWait
	case maker.Status.State != d.Status.State:
		return false, nil
	}
	entries, err := NewReader(s.Live, d.Namespace).List(ctx, maker.Status.Results)
	if errors.Is(err, ErrChanged) || apierrors.IsNotFound(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	isShared, err := s.addOwner(ctx, d, listConfigMaps(entries, maker.Status.MoreArtifacts))
	if isShared {
		d.Status.Results = maker.Status.Results
	}
	return isShared, err
}

func spaceFor(d *v1alpha1.Delegation, purpose string, status int) Space {
	space := Space{Status: status, OmitContent: d.Spec.Output.Store == v1alpha1.OutputNone}
	if store := d.Spec.Output.Store; store == "" || store == v1alpha1.OutputConfigMap {
		space.ConfigMaps = configMapNames(d.Name, purpose)
	}
	return space
}

// explain adds to the results why something is missing, and how to get it.
func explain(r v1alpha1.Results, d *v1alpha1.Delegation, returned Returned, refusal error) v1alpha1.Results {
	unread := 0
	if returned.Task != nil {
		unread = returned.Task.MoreArtifacts
		for _, a := range returned.Task.Artifacts {
			if a.Incomplete {
				unread++
			}
		}
	}
	if r.OmittedArtifacts == nil && unread == 0 {
		return r
	}
	omitted := v1alpha1.OmittedArtifacts{}
	if r.OmittedArtifacts != nil {
		omitted = *r.OmittedArtifacts
	}
	omitted.Unlisted += int64(unread)
	omitted.Fetch = returned.Fetch
	switch {
	case refusal != nil:
		omitted.Message = "the API server refused a ConfigMap: " + refusal.Error()
	case d.Spec.Output.Store != "" && d.Spec.Output.Store != v1alpha1.OutputConfigMap:
		omitted.Message = "spec.output.store is " + string(d.Spec.Output.Store)
	case unread > 0:
		omitted.Message = "the agent's response is too large to be read completely"
	default:
		omitted.Message = "it is too large to be kept in the cluster"
	}
	omitted.Message = strings.ToValidUTF8(omitted.Message[:min(len(omitted.Message), 1024)], "")
	switch {
	case returned.Task == nil:
		omitted.Message += "; there is no task to fetch the rest from, since the agent responded without one"
	case returned.Fetch == "":
		omitted.Message += "; the owner of the RemoteAgent can fetch task " + returned.Task.ID
	}
	r.OmittedArtifacts = &omitted
	return r
}

// listQuestionMaps returns the ConfigMaps of the questions, the oldest first.
func listQuestionMaps(d *v1alpha1.Delegation) []string {
	var names []string
	for _, q := range d.Status.Questions {
		names = append(names, listConfigMaps(q.Artifacts, q.MoreArtifacts)...)
	}
	return names
}

// truncateQuestions marks the questions whose ConfigMaps were needed for the results.
func truncateQuestions(d *v1alpha1.Delegation, used []string) {
	for i := range d.Status.Questions {
		q := &d.Status.Questions[i]
		if !slices.ContainsFunc(listConfigMaps(q.Artifacts, q.MoreArtifacts), func(name string) bool { return slices.Contains(used, name) }) {
			continue
		}
		omitted := v1alpha1.OmittedArtifacts{Message: "the quota of ConfigMaps was needed for the final results"}
		if q.OmittedArtifacts != nil {
			omitted.Unlisted = q.OmittedArtifacts.Unlisted
		}
		if q.MoreArtifacts != nil {
			omitted.Unlisted++ // at least
		}
		for j := range q.Artifacts {
			e := &q.Artifacts[j]
			e.Truncated = e.Truncated || e.ConfigMapRef != nil || e.Chunks != nil
			e.ConfigMapRef, e.Chunks = nil, nil
			if e.Truncated {
				omitted.Truncated++
			}
		}
		q.MoreArtifacts, q.OmittedArtifacts = nil, &omitted
	}
}

// listConfigMaps returns the names of the ConfigMaps that entries and pages of a list refer to.
func listConfigMaps(entries []v1alpha1.ArtifactStatus, pages []v1alpha1.KeyReference) []string {
	names := map[string]bool{}
	for _, page := range pages {
		names[page.Name] = true
	}
	for _, e := range entries {
		if e.ConfigMapRef != nil {
			names[e.ConfigMapRef.Name] = true
		}
		for _, c := range e.Chunks {
			names[c.ConfigMapRef.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// readMetadata returns the members of a task's metadata that fit, the smallest first. If one is too large, or the API server wouldn't
// take it, the member "truncated" is true. It is nil if the task has no metadata.
func readMetadata(text []byte) *apiextensionsv1.JSON {
	raw, members := map[string]json.RawMessage{}, map[string]any{}
	if json.Unmarshal(text, &raw) != nil || len(raw) == 0 {
		return nil
	}
	for name, member := range raw {
		var value any
		if utiljson.Unmarshal(member, &value) == nil {
			members[name] = value
		}
	}
	size := func(name string) int { return encodedLen(name) + encodedLen(members[name]) + len(":,") }
	names := slices.SortedFunc(maps.Keys(members), func(a, b string) int { return cmp.Or(size(a)-size(b), strings.Compare(a, b)) })
	left := maxMetadata
	for _, name := range names {
		if left -= size(name); left < 0 {
			delete(members, name)
		}
	}
	if len(members) < len(raw) {
		members["truncated"] = true
	}
	kept, err := json.Marshal(members)
	if err != nil {
		return nil
	}
	return &apiextensionsv1.JSON{Raw: kept}
}
