// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxStatus is how much the entries of the results take in the status, in bytes of JSON.
	maxStatus = 128 << 10
	// maxEntries is how many entries the results of one response have.
	maxEntries = 1000
	// maxPreview is the length of status.result.preview, in bytes.
	maxPreview = 1 << 10
	// metadataName is the file name of the part with the metadata of a task or a response.
	metadataName = "metadata.json"
	// maxConfigMaps is how many ConfigMaps hold the results of one response.
	maxConfigMaps = 4
	// maxNames is how many names are tried for them. Some may be taken.
	maxNames = 4 * maxConfigMaps
	// maxQuestion is how much each question takes in the status, in bytes of JSON.
	maxQuestion = 8 << 10
	// maxMetadata is how much of a task's metadata is kept, in bytes of JSON.
	maxMetadata = 8 << 10
	// maxDecodedMetadata is the size of the largest metadata from which any members are kept.
	maxDecodedMetadata = 1 << 20
	// maxMetadataDepth limits its nesting. Tools such as jq refuse a whole list if one object is nested deeply.
	maxMetadataDepth = 32
	// writeTimeout bounds the storing of one ConfigMap, for example behind a webhook that hangs. One limit for all of
	// them could be too short each time.
	writeTimeout = 30 * time.Second
)

// versionAnnotation has the resourceVersion of the Delegation for whose status a ConfigMap was last stored. A manager
// that uses a ConfigMap again thereby changes it, so a late Prune by another manager fails.
const versionAnnotation = "a2a.delegation.dev/stored-for-version"

// errUnusable says that a ConfigMap can't be used.
var errUnusable = errors.New("the object can't be used")

// Returned is what an agent returned with a question, with the end of a task, or in its response to a reply.
type Returned struct {
	*wire.Result
	// IsContentLost says that the Exchange lacks its results, because they couldn't be kept until they were stored.
	IsContentLost bool
	// IsConfidential says that the Delegation, or the job that it replies to, has spec.output.store Bucket.
	IsConfidential bool
}

// Store keeps results in ConfigMaps that belong to Delegations, and in the bucket.
type Store struct {
	// Client writes, and reads from the cache.
	Client client.Client
	// APIReader reads from the API server.
	APIReader client.Reader
	// Breaker outlasts the Store. It protects the API server from a namespace whose ConfigMaps can't be created.
	Breaker *Breaker
	// Bucket is nil if none is configured.
	Bucket *Bucket
}

// Save stores what an agent returned and describes it in the status of d, which the caller writes next. It returns the
// names of the ConfigMaps with the results. A response without artifacts removes none that were stored before, since
// some agents show them only once.
//
// An error is temporary: call Save again. If the API server refuses for good, the status says what is missing.
func (s *Store) Save(ctx context.Context, d *v1alpha1.Delegation, r Returned) ([]string, error) {
	into, space, count, spare := &d.Status.Results, spaceFor(d, "artifacts", maxStatus), maxConfigMaps, listQuestionMaps(d)
	q := d.Status.OpenQuestion()
	if q != nil { // a question has its own ConfigMap, so that the results are packed independently
		into, space, count, spare = &q.Results, spaceFor(d, questionPurpose(q.Number), maxQuestion), 1, nil
	}
	var earlier v1alpha1.Results
	if r.Task != nil && !r.IsConfidential {
		d.Status.TaskMetadata = cmp.Or(readMetadata(r.Task.Metadata), d.Status.TaskMetadata)
	}
	if r.Task == nil || (len(r.Task.Artifacts) == 0 && r.Task.MoreArtifacts == 0) {
		earlier = *into
	}
	if q != nil && r.Task != nil && len(r.Task.MessageParts) > 0 {
		earlier = dropMessage(earlier) // the response has the question in its latest words
	}
	// The parts of many responses add up, to twice the limits of one response at most.
	space.Status = min(space.Status, 2*space.Status-encodedLen(earlier.Artifacts))
	space.Entries = min(space.Entries, 2*space.Entries-len(earlier.Artifacts))
	taken := listConfigMaps(earlier.Artifacts...)
	space.ConfigMaps = slices.DeleteFunc(space.ConfigMaps, func(name string) bool { return slices.Contains(taken, name) })
	kept, used, err := s.write(ctx, d, r, space, count, spare)
	if err != nil {
		return nil, err
	}
	*into = joinResults(earlier, kept)
	if q == nil {
		truncateQuestions(d, used)
		d.Status.Result = chooseResult(d, r, kept)
	}
	return append(used, taken...), nil
}

// chooseResult returns the main result. kept is what was stored of this response. Its entries are the last ones in d's
// status, which has their names.
func chooseResult(d *v1alpha1.Delegation, ex Returned, kept v1alpha1.Results) v1alpha1.Result {
	if ex.Task != nil && ex.Task.State.Terminal() && ex.Task.State != v1alpha1.TaskStateCompleted {
		return v1alpha1.Result{}
	}
	parts := Collect(ex.Result)
	main := slices.IndexFunc(parts, func(p Part) bool { return p.IsMain })
	first := len(d.Status.Artifacts) - len(kept.Artifacts)
	earlier, added := d.Status.Artifacts[:first], d.Status.Artifacts[first:]
	old := slices.IndexFunc(earlier, func(e v1alpha1.ArtifactStatus) bool { return e.Name == d.Status.Result.Artifact })
	switch {
	case old >= 0 && (main < 0 || earlier[old].ArtifactID != ""):
		return d.Status.Result
	case main < 0:
		return v1alpha1.Result{}
	}
	// The entries are in the order of the parts, unless Pack has moved the main result to the front.
	for _, at := range []int{main, 0} {
		if at >= len(added) || added[at].Digest != digest(parts[main].Content) {
			continue
		}
		result := v1alpha1.Result{Artifact: added[at].Name}
		if d.Spec.Output.Store != v1alpha1.OutputNone && !ex.IsConfidential {
			result.Preview = truncateText(parts[main].Content, maxPreview)
		}
		return result
	}
	return v1alpha1.Result{}
}

// dropMessage returns the results without the parts of the message that came with them.
func dropMessage(r v1alpha1.Results) v1alpha1.Results {
	r.Artifacts = slices.DeleteFunc(slices.Clone(r.Artifacts), func(e v1alpha1.ArtifactStatus) bool {
		return e.ArtifactID == ""
	})
	if len(r.Artifacts) == 0 {
		return v1alpha1.Results{}
	}
	return r
}

// joinResults appends the parts of a later response to earlier artifacts.
func joinResults(earlier, later v1alpha1.Results) v1alpha1.Results {
	if len(earlier.Artifacts) == 0 && earlier.OmittedArtifacts == nil {
		return later
	}
	joined := v1alpha1.Results{
		Artifacts:        slices.Concat(earlier.Artifacts, later.Artifacts),
		OmittedArtifacts: cmp.Or(later.OmittedArtifacts, earlier.OmittedArtifacts).DeepCopy(),
	}
	if earlier.OmittedArtifacts != nil && later.OmittedArtifacts != nil {
		joined.OmittedArtifacts.Truncated = countTruncated(joined.Artifacts)
		joined.OmittedArtifacts.Unlisted += earlier.OmittedArtifacts.Unlisted
	}
	names := namer{}
	for i := range joined.Artifacts {
		joined.Artifacts[i].Name, _ = names.name(Part{Title: joined.Artifacts[i].Name})
	}
	return joined
}

// questionPurpose is the part of a ConfigMap's name that tells the questions apart.
func questionPurpose(number int32) string { return fmt.Sprintf("question-%d", number) }

func spaceFor(d *v1alpha1.Delegation, purpose string, status int) Space {
	space := Space{Status: status, Entries: maxEntries, OmitContent: d.Spec.Output.Store == v1alpha1.OutputNone}
	if !space.OmitContent {
		space.ConfigMaps = configMapNames(d.Name, purpose)
	}
	return space
}

// explainOmissions adds to the results why something is missing.
func explainOmissions(r v1alpha1.Results, d *v1alpha1.Delegation, returned Returned, refusal error) v1alpha1.Results {
	unread := 0
	if returned.Task != nil {
		unread = returned.Task.CountUnread()
	}
	if returned.IsContentLost {
		unread = max(unread, 1)
	}
	if r.OmittedArtifacts == nil && unread == 0 {
		return r
	}
	omitted := ptr.Deref(r.OmittedArtifacts, v1alpha1.OmittedArtifacts{})
	omitted.Unlisted += int64(unread)
	switch {
	case returned.IsContentLost:
		omitted.Message = "it couldn't be stored when it arrived, and too many responses were waiting in memory to keep it"
	case refusal != nil:
		omitted.Message = "the API server refused a ConfigMap: " + refusal.Error()
	case d.Spec.Output.Store == v1alpha1.OutputNone:
		omitted.Message = "spec.output.store is None"
	case unread > 0:
		omitted.Message = "the agent's response is too large to be read completely, or the agent only lists the task"
	default:
		omitted.Message = "it is too large to be kept in the cluster; a bucket for results would keep it"
	}
	omitted.Message = textutil.Truncate(omitted.Message, 1024)
	if returned.Task == nil {
		omitted.Message += "; there is no task to fetch the rest from, since the agent responded without one"
	}
	r.OmittedArtifacts = &omitted
	return r
}

// listQuestionMaps returns the ConfigMaps of the questions, the oldest first.
func listQuestionMaps(d *v1alpha1.Delegation) []string {
	var names []string
	for _, q := range d.Status.Questions {
		names = append(names, listConfigMaps(q.Artifacts...)...)
	}
	return names
}

// truncateQuestions marks the questions whose ConfigMaps the results have taken over.
func truncateQuestions(d *v1alpha1.Delegation, used []string) {
	isUsed := func(name string) bool { return slices.Contains(used, name) }
	for i := range d.Status.Questions {
		q := &d.Status.Questions[i]
		if !slices.ContainsFunc(listConfigMaps(q.Artifacts...), isUsed) {
			continue
		}
		for j := range q.Artifacts {
			if e := &q.Artifacts[j]; listKeys(*e) != nil {
				e.Truncated, e.ConfigMapRef, e.Chunks = true, nil, nil
			}
		}
		omitted := ptr.Deref(q.OmittedArtifacts, v1alpha1.OmittedArtifacts{})
		omitted.Message = "the quota of ConfigMaps was needed for the final results"
		omitted.Truncated = countTruncated(q.Artifacts)
		q.OmittedArtifacts = &omitted
	}
}

// listConfigMaps returns the names of the ConfigMaps that entries refer to.
func listConfigMaps(entries ...v1alpha1.ArtifactStatus) []string {
	names := sets.New[string]()
	for _, ref := range listKeys(entries...) {
		names.Insert(ref.Name)
	}
	return sets.List(names)
}

// readMetadata returns the members of a task's metadata that fit, the smallest first; nil if there are none. If it
// drops a large or invalid member, it adds "truncated": true.
func readMetadata(text []byte) *apiextensionsv1.JSON {
	if len(text) > maxDecodedMetadata {
		return &apiextensionsv1.JSON{Raw: []byte(`{"truncated":true}`)}
	}
	var raw map[string]json.RawMessage
	if json.Unmarshal(text, &raw) != nil || len(raw) == 0 {
		return nil
	}
	bySize := func(a, b string) int { return cmp.Or(len(a)+len(raw[a])-len(b)-len(raw[b]), strings.Compare(a, b)) }
	members, left := map[string]any{}, maxMetadata
	for _, name := range slices.SortedFunc(maps.Keys(raw), bySize) {
		var value any
		isValid := len(raw[name]) <= left && utiljson.Unmarshal(raw[name], &value) == nil &&
			!isDeeperThan(value, maxMetadataDepth)
		if left -= encodedLen(name) + encodedLen(value) + len(":,"); isValid && left >= 0 {
			members[name] = value
		}
	}
	if len(members) < len(raw) {
		members["truncated"] = true
	}
	kept, _ := json.Marshal(members) // they were decoded from JSON
	return &apiextensionsv1.JSON{Raw: kept}
}

// isDeeperThan reports whether a decoded JSON value has more than a number of levels.
func isDeeperThan(value any, levels int) bool {
	children, _ := value.([]any)
	if members, isObject := value.(map[string]any); isObject {
		children = slices.Collect(maps.Values(members))
	}
	return levels < 0 || slices.ContainsFunc(children, func(child any) bool { return isDeeperThan(child, levels-1) })
}

// write stores what an agent returned in the space and in the bucket, and returns the names of the ConfigMaps.
func (s *Store) write(
	ctx context.Context, d *v1alpha1.Delegation, r Returned, space Space, count int, spare []string,
) (v1alpha1.Results, []string, error) {
	if r.IsConfidential && s.Bucket == nil {
		return v1alpha1.Results{}, nil, ErrNoBucket
	}
	if !space.OmitContent {
		space.BucketPrefix, space.IsConfidential = s.Bucket.locatePrefix(d), r.IsConfidential
	}
	parts := Collect(r.Result)
	for i, p := range parts {
		if p.URL != "" && r.IsConfidential && !p.isQuestion { // a signed link is as good as the content
			parts[i].ArtifactPart = turnLinkIntoText(p.ArtifactPart)
		}
	}
	return s.writeParts(ctx, d, r, parts, space, count, spare)
}

// writeParts writes the parts to at most count ConfigMaps of the space, and returns their names. Then it uploads the
// rest.
//
// It normally changes no existing ConfigMap, since another manager's status may refer to it. Only if the API server
// refuses to create one, it overwrites those that d owns, the spare ones last.
func (s *Store) writeParts(
	ctx context.Context, d *v1alpha1.Delegation, r Returned, parts []Part, space Space, count int, spare []string,
) (v1alpha1.Results, []string, error) {
	names, reusable := space.ConfigMaps, slices.Concat(space.ConfigMaps, spare)
	write := s.create
	var refusal error
pack:
	for {
		space.ConfigMaps = names[:min(len(names), count)]
		kept, configMaps, packed := Pack(parts, space)
		var used []string
		for _, cm := range configMaps {
			bounded, cancel := context.WithTimeout(ctx, writeTimeout)
			err := write(bounded, d, cm)
			cancel()
			switch {
			case err == nil:
				used = append(used, cm.Name)
			case isRefusal(err) && refusal == nil:
				refusal, write = err, s.overwrite
				if names, err = s.listOwned(ctx, d, reusable); err != nil {
					return v1alpha1.Results{}, nil, err
				}
				continue pack
			case isUnusable(err):
				names = slices.DeleteFunc(names, func(name string) bool { return name == cm.Name })
				continue pack
			default:
				return v1alpha1.Results{}, nil, fmt.Errorf("ConfigMap %s: %w", cm.Name, err)
			}
		}
		return explainOmissions(kept, d, r, refusal), used, s.Bucket.upload(ctx, kept.Artifacts, packed)
	}
}

// create creates a ConfigMap, unless an earlier pass did. An exhausted quota refuses even one that exists.
func (s *Store) create(ctx context.Context, d *v1alpha1.Delegation, cm *corev1.ConfigMap) error {
	cm.Namespace = d.Namespace
	setOwner(cm, d)
	canSend, err := s.Breaker.begin(d.Namespace)
	if !canSend {
		return err
	}
	if cm.Labels, err = inherit.ReadLabels(ctx, s.APIReader, d); err == nil || isUnusable(err) {
		err = logIfInvalid(ctx, cm, s.Client.Create(ctx, cm, client.DisableReadYourWritesConsistency))
	}
	s.Breaker.end(d.Namespace, err, err != nil && !isRefusal(err) && !apierrors.IsAlreadyExists(err))
	if !apierrors.IsAlreadyExists(err) && !isRefusal(err) {
		return err
	}
	switch old, readErr := s.getConfigMap(ctx, d, cm.Name); {
	case readErr != nil && !isUnusable(readErr):
		return readErr
	case (isOwned(old, d) || isRestored(old)) && hasSameData(old, cm):
		return s.update(ctx, d, old, cm)
	case isRefusal(err):
		return err
	}
	return errUnusable
}

// overwrite replaces the data of one of d's ConfigMaps.
func (s *Store) overwrite(ctx context.Context, d *v1alpha1.Delegation, cm *corev1.ConfigMap) error {
	old, err := s.getConfigMap(ctx, d, cm.Name)
	if err != nil {
		return err
	}
	return s.update(ctx, d, old, cm)
}

// update gives a stored ConfigMap the data of cm and d's version, unless another manager has written d meanwhile.
func (s *Store) update(ctx context.Context, d *v1alpha1.Delegation, old, cm *corev1.ConfigMap) error {
	if isOwned(old, d) && hasSameData(old, cm) && old.Annotations[versionAnnotation] == d.ResourceVersion {
		return nil
	}
	now, err := s.getUnchanged(ctx, d)
	if err != nil {
		return err
	}
	old.Data, old.BinaryData, old.Labels = cm.Data, cm.BinaryData, inherit.Labels(now.Labels, old.Labels)
	setOwner(old, d)
	return logIfInvalid(ctx, old, s.Client.Update(ctx, old, client.DisableReadYourWritesConsistency))
}

// getUnchanged reads d from the API server. The error is a conflict if somebody has written d meanwhile.
func (s *Store) getUnchanged(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	now := &v1alpha1.Delegation{}
	if err := s.APIReader.Get(ctx, client.ObjectKeyFromObject(d), now); err != nil {
		return nil, err
	}
	if now.UID != d.UID || now.ResourceVersion != d.ResourceVersion {
		resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
		return nil, apierrors.NewConflict(resource, d.Name, errors.New("the object has changed"))
	}
	return now, nil
}

// listOwned returns the names of those ConfigMaps that are readable and belong to d.
func (s *Store) listOwned(ctx context.Context, d *v1alpha1.Delegation, names []string) ([]string, error) {
	var owned []string
	for _, name := range names {
		if cm, err := s.getConfigMap(ctx, d, name); err != nil && !isUnusable(err) {
			return nil, err
		} else if isOwned(cm, d) {
			owned = append(owned, name)
		}
	}
	return owned, nil
}

// getConfigMap reads a ConfigMap of d's namespace from the API server. With an error it returns an empty one.
func (s *Store) getConfigMap(ctx context.Context, d *v1alpha1.Delegation, name string) (*corev1.ConfigMap, error) {
	cm := &corev1.ConfigMap{}
	return cm, s.APIReader.Get(ctx, client.ObjectKey{Namespace: d.Namespace, Name: name}, cm)
}

// ListUnused returns d's ConfigMaps that its status no longer refers to: those of earlier tasks, earlier passes and
// outdated questions. old is the stored status, and used is what Save returned. Call it before the status write, since
// after that write another manager may store new results.
func (s *Store) ListUnused(
	ctx context.Context, d *v1alpha1.Delegation, old *v1alpha1.DelegationStatus, used []string,
) (unused []client.Object) {
	var names []string
	if d.Status.Phase.Finished() || d.Status.Delivery.Retry != old.Delivery.Retry {
		names = configMapNames(d.Name, "artifacts")
	}
	numbers := sets.New[int32]()
	for _, q := range slices.Concat(old.Questions, d.Status.Questions) {
		numbers.Insert(q.Number)
	}
	for number := range numbers {
		names = append(names, configMapNames(d.Name, questionPurpose(number))...)
	}
	used = slices.Concat(used, listQuestionMaps(d))
	for _, name := range names {
		if cm, _ := getMetadata(ctx, s.Client, d, name); isOwned(cm, d) && !slices.Contains(used, name) {
			unused = append(unused, cm)
		}
	}
	return unused
}

// Prune deletes what ListUnused returned, unless it has changed since. Call it after the status write. What it fails to
// delete is deleted with the Delegation.
func (s *Store) Prune(ctx context.Context, unused []client.Object) {
	for _, cm := range unused {
		_ = s.deleteUnchanged(ctx, cm)
	}
}

func (s *Store) deleteUnchanged(ctx context.Context, cm client.Object) error {
	unchanged := client.Preconditions{UID: new(cm.GetUID()), ResourceVersion: new(cm.GetResourceVersion())}
	return s.Client.Delete(ctx, cm, unchanged, client.DisableReadYourWritesConsistency)
}

// isRefusal reports whether the API server will refuse the same request again, as for a quota, a policy or a
// terminating namespace. Admission webhooks may use any 4xx status.
func isRefusal(err error) bool {
	var status apierrors.APIStatus
	temporary := []int32{http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusConflict,
		http.StatusTooManyRequests}
	return errors.As(err, &status) && status.Status().Code/100 == 4 && !slices.Contains(temporary, status.Status().Code)
}

// isUnusable reports whether an object is gone, forbidden or unsuitable, so that Save has to do without it.
func isUnusable(err error) bool {
	return errors.Is(err, errUnusable) || isRefusal(err)
}

// logIfInvalid logs a 400 or 422, which may be the operator's own mistake, and returns err.
func logIfInvalid(ctx context.Context, cm *corev1.ConfigMap, err error) error {
	if apierrors.IsBadRequest(err) || apierrors.IsInvalid(err) {
		log.FromContext(ctx).Error(err, "the API server rejects a ConfigMap with results as invalid; "+
			"report this as a bug unless an admission policy caused it", "configMap", cm.Name)
	}
	return err
}

// setOwner marks a ConfigMap as stored for this version of d.
func setOwner(cm *corev1.ConfigMap, d *v1alpha1.Delegation) {
	metav1.SetMetaDataAnnotation(&cm.ObjectMeta, versionAnnotation, d.ResourceVersion)
	cm.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(d, v1alpha1.GroupVersion.WithKind("Delegation"))}
}

// getMetadata reads the metadata of a ConfigMap of d's namespace. With an error it returns an empty object.
func getMetadata(ctx context.Context, from client.Reader, d *v1alpha1.Delegation, name string) (client.Object, error) {
	cm, key := &metav1.PartialObjectMetadata{}, client.ObjectKey{Namespace: d.Namespace, Name: name}
	cm.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("ConfigMap"))
	return cm, from.Get(ctx, key, cm, client.DisableReadYourWritesConsistency)
}

func isOwned(o client.Object, d *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(o.GetOwnerReferences(), func(ref metav1.OwnerReference) bool { return ref.UID == d.UID })
}

func hasSameData(a, b *corev1.ConfigMap) bool {
	return maps.Equal(a.Data, b.Data) && maps.EqualFunc(a.BinaryData, b.BinaryData, slices.Equal[[]byte])
}

// configMapNames returns "<delegation>-<purpose>", and the same with "-2" and so on. It shortens a long name.
func configMapNames(delegation, purpose string) []string {
	const longest = 253 - len("-99")
	first := delegation + "-" + purpose
	if len(first) > longest {
		sum := sha256.Sum256([]byte(delegation))
		first = strings.TrimRight(delegation[:200], ".-") + "-" + hex.EncodeToString(sum[:6]) + "-" + purpose
	}
	names := []string{first}
	for n := 2; n <= maxNames; n++ {
		names = append(names, fmt.Sprintf("%s-%d", first, n))
	}
	return names
}
