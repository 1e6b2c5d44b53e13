// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

const (
	// cardRefresh is how often a card is read again, and cardTimeout bounds one reading.
	cardRefresh, cardTimeout = 10 * time.Minute, 10 * time.Second
	// A card that can't be read is read again after firstCardRetry, then twice as long each time.
	firstCardRetry, maxCardRetry = 2 * time.Second, 30 * time.Second
	// lookupTimeout bounds how long it may take to find out early that an endpoint is denied.
	lookupTimeout = 5 * time.Second
	// lastContactInterval is how old status.lastContactTime gets before it is worth a write.
	lastContactInterval = time.Minute
)

// RemoteAgentReconciler writes the status of RemoteAgents. It examines their credentials, their card and the endpoint
// to use, and adds what the calls of Delegations have shown.
type RemoteAgentReconciler struct {
	Client client.Client
	Clock  clock.PassiveClock
	Agents *agentpool.Pool

	// retries says when to read a card again that could not be read.
	retries workqueue.TypedRateLimiter[types.NamespacedName]
	// examinations maps the name of a RemoteAgent to its latest examination.
	examinations sync.Map
}

// examination records when a RemoteAgent was examined, so that a pass which a call has started reads no card.
type examination struct {
	uid types.UID
	// inputs changes with the spec, the deletion, and the watched objects that hold the credentials.
	inputs string
	// began is when the examination began, and next when the next one is due; zero for never.
	began, next time.Time
}

func newCardRetries() workqueue.TypedRateLimiter[types.NamespacedName] {
	return workqueue.NewTypedItemExponentialFailureRateLimiter[types.NamespacedName](firstCardRetry, maxCardRetry)
}

// Reconcile brings the status of one RemoteAgent up to date.
func (r *RemoteAgentReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	ra := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, req.NamespacedName, ra); err != nil {
		if apierrors.IsNotFound(err) {
			r.forget(req.NamespacedName)
		}
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if last := r.findExamination(req.NamespacedName); last.uid != "" && last.uid != ra.UID {
		r.forget(req.NamespacedName)
	}
	users, hasWritten, err := r.syncFinalizer(ctx, ra)
	if hasWritten || err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := stopIfUndecodable(ctx, r.Client, ra, r.Clock.Now()); err != nil {
		return requeueIfStale(err)
	}
	status, latest, err := r.examineIfDue(ctx, ra)
	if err != nil {
		return ctrl.Result{}, err
	}
	if len(users) > 0 {
		r.newWriter(status).Set(v1alpha1.ConditionReconciling, metav1.ConditionTrue,
			v1alpha1.ReasonWaitingForDelegation, describeUsers(users))
	}
	contact := r.Agents.LastContact(ra)
	applyContact(status, contact)
	applyListing(status, &ra.Status, contact.ListsTasks)
	if err := r.checkDeduplication(ctx, ra, status); err != nil {
		return ctrl.Result{}, err
	}
	if !equality.Semantic.DeepEqual(ra.Status, *status) {
		if err := r.writeStatus(ctx, ra, status); err != nil {
			return requeueIfStale(err)
		}
	}
	r.examinations.Store(req.NamespacedName, latest)
	if latest.next.IsZero() {
		return ctrl.Result{}, nil
	}
	return ctrl.Result{RequeueAfter: max(latest.next.Sub(r.Clock.Now()), time.Millisecond)}, nil
}

// findExamination returns the latest examination of a RemoteAgent whose result is in the status; zero if there is none.
func (r *RemoteAgentReconciler) findExamination(name types.NamespacedName) examination {
	stored, _ := r.examinations.Load(name)
	last, _ := stored.(examination)
	return last
}

// examineIfDue returns the status with the result of the latest examination, and the record of that examination.
func (r *RemoteAgentReconciler) examineIfDue(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (*v1alpha1.RemoteAgentStatus, examination, error) {
	last := r.findExamination(client.ObjectKeyFromObject(ra))
	inputs := fmt.Sprint(ra.Generation, ra.DeletionTimestamp != nil, r.Agents.ReadWatchedVersions(ctx, ra))
	isDue := !last.next.IsZero() && !r.Clock.Now().Before(last.next)
	isDenied := r.Agents.LastContact(ra).LastDenial.After(last.began) // the endpoint's name has another address now
	if last.inputs == inputs && ra.Status.ObservedGeneration == ra.Generation && !isDue && !isDenied {
		return ra.Status.DeepCopy(), last, nil
	}
	latest := examination{uid: ra.UID, inputs: inputs, began: r.Clock.Now()}
	status, after, err := r.examine(ctx, ra)
	if after > 0 {
		latest.next = r.Clock.Now().Add(after)
	}
	return status, latest, err
}

// applyContact adds what calls have shown: whether the agent is up, and accepts the credentials. The time alone changes
// the status only once in a while.
func applyContact(s *v1alpha1.RemoteAgentStatus, c agentpool.Contact) {
	hasChanged := false
	for _, condition := range c.Conditions {
		if !meta.IsStatusConditionPresentAndEqual(s.Conditions, condition.Type, condition.Status) {
			hasChanged = meta.SetStatusCondition(&s.Conditions, condition)
		}
	}
	if age := c.LastResponse.Sub(s.LastContactTime.Time); age >= lastContactInterval || (hasChanged && age > 0) {
		s.LastContactTime = metav1.NewTime(c.LastResponse)
	}
}

// applyListing keeps the limitation NoTaskListing while the agent refuses lookups. If this process has made none, the
// earlier status holds for the same spec and endpoint.
func applyListing(s, earlier *v1alpha1.RemoteAgentStatus, listsTasks *bool) {
	if s.Endpoint == nil || !agent.CanListTasks(*s.Endpoint) {
		return
	}
	isSame := earlier.ObservedGeneration == s.ObservedGeneration && ptr.Equal(earlier.Endpoint, s.Endpoint)
	wasRefused := isSame && earlier.HasLimitation(v1alpha1.LimitationNoTaskListing)
	s.Limitations = slices.DeleteFunc(s.Limitations,
		func(l v1alpha1.Limitation) bool { return l.Reason == v1alpha1.LimitationNoTaskListing })
	if !ptr.Deref(listsTasks, !wasRefused) {
		s.Limitations = append(s.Limitations, v1alpha1.Limitation{
			Reason: v1alpha1.LimitationNoTaskListing,
			Message: "the agent refused to list its tasks at the latest lookup: a message whose response is lost is " +
				"Unknown, unless the agent deduplicates. If it lists tasks only to known callers, set spec.authentication",
		})
	}
}

// removeContact removes the conditions that calls have shown.
func removeContact(s *v1alpha1.RemoteAgentStatus) {
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionReachable)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionAuthenticated)
}

// writeStatus leaves the card and its endpoint out if the API server refuses them. Without a status, the Delegations of
// the agent would wait for its examination for ever.
func (r *RemoteAgentReconciler) writeStatus(
	ctx context.Context, ra *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus,
) error {
	before := ra.Status.Conditions
	ra.Status = *status
	err := r.Client.Status().Update(ctx, ra)
	if !apierrors.IsInvalid(err) {
		return err
	}
	ra.Status = v1alpha1.RemoteAgentStatus{ObservedGeneration: ra.Generation, Conditions: before}
	r.newWriter(&ra.Status).Report(v1alpha1.ReasonWrongEndpoint, "the API server refuses what the agent's card says: "+
		agent.CleanLine(err.Error())+". Give the endpoint in spec.interfaces")
	return r.Client.Status().Update(ctx, ra)
}

// syncFinalizer keeps a RemoteAgent while Delegations need it to cancel their tasks, and returns these Delegations.
// If it writes the object, that event starts the next pass.
func (r *RemoteAgentReconciler) syncFinalizer(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (users []v1alpha1.Delegation, hasWritten bool, err error) {
	change := controllerutil.AddFinalizer
	if ra.DeletionTimestamp != nil {
		if users, err = r.listUsers(ctx, ra); err != nil || len(users) > 0 {
			return users, false, err
		}
		change = controllerutil.RemoveFinalizer
	}
	changed := ra.DeepCopy()
	if !change(changed, v1alpha1.InUseFinalizer) {
		return nil, false, nil
	}
	err = patchWithLock(ctx, r.Client, changed, ra)
	if apierrors.IsConflict(err) {
		err = nil
	}
	return nil, true, err
}

// listUsers lists the unfinished Delegations that may have sent a message to a RemoteAgent. It skips those without
// permission to use the agent, since anybody can add the finalizer.
func (r *RemoteAgentReconciler) listUsers(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) ([]v1alpha1.Delegation, error) {
	list, name := &v1alpha1.DelegationList{}, client.ObjectKeyFromObject(ra)
	if err := r.Client.List(ctx, list, client.MatchingFields{byAgent: name.String()}); err != nil {
		return nil, err
	}
	var users []v1alpha1.Delegation
	for i := range list.Items {
		d := &list.Items[i]
		if !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
			continue
		}
		switch allowed, err := r.Agents.Find(ctx, d); {
		case err != nil:
			return nil, err
		case allowed != nil:
			users = append(users, *d)
		}
	}
	return users, nil
}

// verdict is the result of an examination.
type verdict struct {
	problem *outbox.Problem
	// needsRetry says that the problem may end without a change of the RemoteAgent or its Secret.
	needsRetry bool
	// isCredentials says that it is about a Secret, a token or a key.
	isCredentials bool
	// warning is added to the message of Ready, with or without a problem; empty for none.
	warning string
}

// examine returns the status that a RemoteAgent should have, and when to examine it again. If it is being deleted, its
// Secret may be deleted before it, so the status keeps what worked.
func (r *RemoteAgentReconciler) examine(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (*v1alpha1.RemoteAgentStatus, time.Duration, error) {
	s := ra.Status.DeepCopy()
	s.ObservedGeneration = ra.Generation
	v, err := r.inspect(ctx, ra, s)
	switch {
	case err != nil:
		return nil, 0, err
	case ra.DeletionTimestamp != nil && v.problem != nil:
		s = ra.Status.DeepCopy()
		s.ObservedGeneration = ra.Generation
	case v.problem != nil:
		r.newWriter(s).Report(v.problem.Reason, v.problem.Message+v.warning)
	default:
		r.newWriter(s).Report(v1alpha1.ReasonAsExpected,
			"configured for "+s.Endpoint.URL+"; see Reachable and Authenticated for calls"+v.warning)
	}
	if ra.Status.ObservedGeneration != ra.Generation {
		removeContact(s) // the calls may have gone to another address, or with other credentials
	}
	return s, r.planExamination(ra, s, v), nil
}

// planExamination returns when to examine a RemoteAgent again although nothing has changed; zero for never.
func (r *RemoteAgentReconciler) planExamination(
	ra *v1alpha1.RemoteAgent, s *v1alpha1.RemoteAgentStatus, v verdict,
) (after time.Duration) {
	switch name := client.ObjectKeyFromObject(ra); {
	case v.needsRetry:
		after = r.retries.When(name)
	case v.problem == nil:
		r.retries.Forget(name)
		after = r.refreshInterval(ra)
	}
	if end := conditions.GraceEnd(s.Conditions); !end.IsZero() && ra.DeletionTimestamp == nil {
		grace := max(end.Sub(r.Clock.Now()), time.Second)
		return min(cmp.Or(after, grace), grace)
	}
	return after
}

// inspect fills in the endpoint, the card and the deduplication.
func (r *RemoteAgentReconciler) inspect(
	ctx context.Context, ra *v1alpha1.RemoteAgent, s *v1alpha1.RemoteAgentStatus,
) (verdict, error) {
	// The schema doesn't check the selector's operators.
	if _, err := metav1.LabelSelectorAsSelector(ra.Spec.AllowedNamespaces.Selector); err != nil {
		message := fmt.Sprintf("spec.allowedNamespaces.selector can't be used, correct it: %v", err)
		return verdict{problem: &outbox.Problem{Reason: v1alpha1.ReasonInvalidSpec, Message: message}}, nil
	}
	creds, err := r.Agents.Credentials.For(ctx, ra)
	if err == nil {
		err = creds.Check(ctx)
	}
	if v := r.judgeAuth(err); v.problem != nil {
		return v, nil
	}
	if err != nil {
		return verdict{}, err
	}
	telemetry.ClientCertificate(client.ObjectKeyFromObject(ra), creds.Expires())
	v, err := r.inspectEndpoint(ctx, ra, creds, s)
	if creds.Warning != "" {
		v.warning = ". " + creds.Warning
	}
	return v, err
}

// inspectEndpoint is the part of inspect that needs usable credentials.
func (r *RemoteAgentReconciler) inspectEndpoint(
	ctx context.Context, ra *v1alpha1.RemoteAgent, creds auth.Credentials, s *v1alpha1.RemoteAgentStatus,
) (verdict, error) {
	if len(ra.Spec.Interfaces) > 0 {
		s.Endpoint, s.Card, s.Deduplication = ra.Spec.Interfaces[0].DeepCopy(), nil, readDeduplication(ra, 0)
		s.Limitations = listLimitations(*s.Endpoint, nil, ra.Spec.Updates.Mode)
		return r.checkEgress(ctx, s.Endpoint), nil
	}
	ctx, cancel := context.WithTimeout(ctx, cardTimeout)
	defer cancel()
	card, err := r.readCard(ctx, ra, creds)
	if err != nil {
		v, err := r.judgeCard(ra, err)
		if v.problem != nil && ra.Spec.Verification != nil && !v.isCredentials {
			// The signature of the endpoint isn't valid any more. If only the Secret with the keys is missing, this isn't known:
			// a namespace that is deleted loses its Secrets before its tasks are canceled.
			s.Endpoint, s.Card, s.Limitations = nil, nil, nil
		}
		return v, err
	}
	s.Card, s.Deduplication = &card.Status, readDeduplication(ra, card.Retention)
	endpoint, err := agent.SelectInterface(card, ra)
	if err != nil {
		s.Endpoint, s.Limitations = nil, nil
		problem := &outbox.Problem{Reason: v1alpha1.ReasonWrongEndpoint, Message: err.Error()}
		return verdict{needsRetry: true, problem: problem}, nil
	}
	s.Endpoint, s.Limitations = &endpoint, listLimitations(endpoint, s.Card, ra.Spec.Updates.Mode)
	return r.checkEgress(ctx, s.Endpoint), nil
}

func (r *RemoteAgentReconciler) newWriter(s *v1alpha1.RemoteAgentStatus) conditions.Writer {
	return conditions.Writer{Conditions: &s.Conditions, Generation: s.ObservedGeneration, Now: r.Clock.Now()}
}

// describeUsers says what the deletion of a RemoteAgent waits for.
func describeUsers(users []v1alpha1.Delegation) string {
	d := &users[0]
	return fmt.Sprintf("the deletion waits for %d Delegations that are in progress, such as %s in namespace %s; "+
		"to end that one: kubectl delete delegation -n %s %s", len(users), d.Name, d.Namespace, d.Namespace, d.Name)
}

// checkDeduplication says whether an agent that promised to deduplicate does, as far as the existing Delegations show.
func (r *RemoteAgentReconciler) checkDeduplication(
	ctx context.Context, ra *v1alpha1.RemoteAgent, s *v1alpha1.RemoteAgentStatus,
) error {
	if s.Deduplication == nil || s.Deduplication.Mode != v1alpha1.DeduplicationMessageID {
		meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionContractHonored)
		return nil
	}
	name := client.ObjectKeyFromObject(ra).String()
	duplicated, err := listCached(ctx, r.Client, metav1.NamespaceAll, byDuplicates, name)
	if err != nil {
		return err
	}
	status := metav1.ConditionTrue
	why := &outbox.Problem{Reason: v1alpha1.ReasonAsExpected, Message: "no message became several tasks"}
	if len(duplicated) > 0 {
		d := &duplicated[0]
		status, why = metav1.ConditionFalse, &outbox.Problem{Reason: v1alpha1.ReasonDuplicateTasks, Message: fmt.Sprintf(
			"%d messages became several tasks, such as %s of Delegation %s in namespace %s: "+
				"set spec.contract.deduplication.mode to None until the agent deduplicates",
			len(duplicated), outbox.SentMessageID(d), d.Name, d.Namespace)}
	}
	r.newWriter(s).Set(v1alpha1.ConditionContractHonored, status, why.Reason, why.Message)
	return nil
}

// readDeduplication returns what the spec declares, or else what the card promises. A retention of 0 is no promise.
func readDeduplication(ra *v1alpha1.RemoteAgent, retention time.Duration) *v1alpha1.DeduplicationStatus {
	if d := ra.Spec.Contract.Deduplication; d != nil {
		out := &v1alpha1.DeduplicationStatus{Mode: d.Mode, Source: v1alpha1.DeduplicationDeclared}
		if d.Mode == v1alpha1.DeduplicationMessageID {
			out.Retention = &metav1.Duration{Duration: d.Retention.Duration}
		}
		return out
	}
	out := &v1alpha1.DeduplicationStatus{Mode: v1alpha1.DeduplicationNone, Source: v1alpha1.DeduplicationAgentCard}
	if retention > 0 {
		out.Mode, out.Retention = v1alpha1.DeduplicationMessageID, &metav1.Duration{Duration: retention}
	}
	return out
}

// checkEgress finds out early that no connection to an endpoint will be made. Each connection is decided on separately
// anyway, since the endpoint's name may get other addresses at any time.
func (r *RemoteAgentReconciler) checkEgress(ctx context.Context, endpoint *v1alpha1.AgentInterface) verdict {
	u, err := url.Parse(endpoint.URL)
	if err != nil {
		return verdict{} // the client reports it
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	return r.judgeAuth(r.Agents.Egress.Check(ctx, u))
}

// judgeAuth returns the verdict for an *auth.Error, and none for other errors.
func (r *RemoteAgentReconciler) judgeAuth(err error) verdict {
	e := auth.FindError(err)
	switch {
	case e == nil:
		return verdict{}
	case e.Kind == "": // a denial or a signature, whose message quotes the card
		return verdict{needsRetry: true, problem: &outbox.Problem{Reason: e.Reason, Message: agent.CleanLine(e.Message)}}
	}
	isWatched := e.Kind == auth.KindConfigMap ||
		e.Kind == auth.KindSecret && !r.Agents.UnwatchedSecrets && !errors.Is(e, auth.ErrUnreadable)
	return verdict{problem: agentpool.ExplainAuth(e), needsRetry: !isWatched, isCredentials: true}
}

// refreshInterval is how often a RemoteAgent without a problem is examined again; zero for never. If Secrets aren't
// watched, nothing else shows that one was replaced, or that a key for the card was removed, which must take effect
// soon.
func (r *RemoteAgentReconciler) refreshInterval(ra *v1alpha1.RemoteAgent) time.Duration {
	isUnwatched := r.Agents.UnwatchedSecrets
	if v := ra.Spec.Verification; isUnwatched && v != nil && v.SecretRef != nil {
		return agentpool.UnwatchedRetry
	}
	if len(ra.Spec.Interfaces) == 0 || isUnwatched && len(auth.References(ra)) > 0 {
		return cardRefresh
	}
	return 0
}

// forget drops what this process holds for a deleted RemoteAgent.
func (r *RemoteAgentReconciler) forget(name types.NamespacedName) {
	r.Agents.ForgetAgent(name, r.findExamination(name).uid)
	r.examinations.Delete(name)
	r.retries.Forget(name)
	telemetry.ForgetAgent(name)
}

var errKeyWithdrawn = errors.New("the key that signed the last card isn't trusted any more")

// readCard reads an agent's card, and verifies its signature if the RemoteAgent has spec.verification.
func (r *RemoteAgentReconciler) readCard(
	ctx context.Context, ra *v1alpha1.RemoteAgent, creds auth.Credentials,
) (*agent.Card, error) {
	n := r.Agents.Network(creds.TLS)
	if ra.Spec.Verification == nil {
		return agent.FetchCard(ctx, n, ra, creds, r.Agents.SecretHistory(ra), nil)
	}
	keys, err := r.Agents.Credentials.PublicKeys(ctx, ra, creds)
	if err != nil {
		return nil, err
	}
	var signed auth.SignedCard
	history := r.Agents.SecretHistory(ra)
	card, err := agent.FetchCard(ctx, n, ra, creds, history, func(document []byte) (_ []byte, err error) {
		signed, err = r.Agents.Credentials.VerifyCard(ctx, ra, creds, keys, document)
		return signed.Payload, err
	})
	if errors.Is(err, agent.ErrCardUnavailable) && !keys.HasSigned(ra.Status.Card) {
		err = fmt.Errorf("%w; %w", err, errKeyWithdrawn)
	}
	if err != nil {
		return nil, err
	}
	signed.KeyID = agent.CleanLine(signed.KeyID)
	card.Status.Signature = signed.DeepCopy()
	return card, nil
}

// judgeCard decides what an error of readCard means. A RemoteAgent that was ready for this spec keeps its endpoint
// while the card or its keys are only unavailable. The error that it returns is temporary.
func (r *RemoteAgentReconciler) judgeCard(ra *v1alpha1.RemoteAgent, err error) (verdict, error) {
	if v := r.judgeAuth(err); v.problem != nil {
		return v, nil
	}
	p := explainCardError(ra, err)
	switch {
	case errors.Is(err, auth.ErrKeysUnavailable):
		p.Message += ". Correct spec.verification.jwksURL, or give the keys in a Secret by spec.verification.secretRef"
	case !errors.Is(err, agent.ErrCardUnavailable) && !errors.Is(err, agent.ErrCardInvalid):
		return verdict{}, err
	case errors.Is(err, agent.ErrCardRefused):
		if errors.Is(err, errKeyWithdrawn) {
			return verdict{needsRetry: true, problem: p}, nil
		}
	case ra.Spec.Verification == nil:
		p.Message += ". Without a card, give the endpoint in spec.interfaces"
	case errors.Is(err, agent.ErrCardInvalid), errors.Is(err, errKeyWithdrawn): // no valid signature is left
		p.Reason = v1alpha1.ReasonCardUntrusted
		return verdict{needsRetry: true, problem: p}, nil
	}
	if wasReady(ra) {
		return verdict{needsRetry: true}, nil
	}
	return verdict{needsRetry: true, problem: p}, nil
}

// wasReady reports whether a RemoteAgent has an endpoint for its current spec.
func wasReady(ra *v1alpha1.RemoteAgent) bool {
	return ra.Status.ObservedGeneration == ra.Generation && ra.Status.Endpoint != nil &&
		meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady)
}

// explainCardError returns the problem that an error of readCard is, whatever the RemoteAgent's state.
func explainCardError(ra *v1alpha1.RemoteAgent, err error) *outbox.Problem {
	if errors.Is(err, agent.ErrCardRefused) { // its text ends with the remedy
		message := strings.TrimSuffix(err.Error(), "; "+errKeyWithdrawn.Error())
		return &outbox.Problem{Reason: v1alpha1.ReasonAuthenticationFailed, Message: message}
	}
	p := &outbox.Problem{
		Reason: v1alpha1.ReasonAgentUnreachable, Message: agent.CleanLine(err.Error()) + "; it is tried again",
	}
	if name, ok := errors.AsType[*net.DNSError](err); ok && !strings.Contains(name.Name, ".") {
		p.Message += fmt.Sprintf(". The manager resolves %s in its own namespace: for a Service of this namespace, "+
			"write %[1]s.%s.svc", name.Name, ra.Namespace)
	}
	if errors.Is(err, agent.ErrCardInvalid) {
		p.Reason = v1alpha1.ReasonWrongEndpoint
	}
	return p
}

// listLimitations lists what can't be done with an agent. The card is nil if the endpoint is from spec.interfaces.
func listLimitations(
	endpoint v1alpha1.AgentInterface, card *v1alpha1.CardStatus, mode v1alpha1.UpdateMode,
) []v1alpha1.Limitation {
	var list []v1alpha1.Limitation
	add := func(reason v1alpha1.LimitationReason, message string) {
		list = append(list, v1alpha1.Limitation{Reason: reason, Message: message})
	}
	if card != nil && len(card.RequiredExtensions) > 0 {
		uris := strings.Join(card.RequiredExtensions, ", ")
		add(v1alpha1.LimitationExtensionRequired, "the agent's card requires the protocol extension "+uris+". "+
			"A message is sent only if its Delegation lists it in spec.message.extensions, "+
			"and has what the extension asks for. "+
			"If the agent accepts messages without it, give the endpoint in spec.interfaces")
	}
	if !agent.CanListTasks(endpoint) {
		add(v1alpha1.LimitationNoTaskListing, "The agent speaks A2A 0.3, which can't list tasks. If a response is "+
			"lost and the agent doesn't deduplicate, the Delegation becomes Unknown. If the agent also speaks A2A 1.0, "+
			"name that interface in its card or in spec.interfaces")
	}
	if mode != v1alpha1.UpdatesSubscribe && (card == nil || !card.Streaming) {
		add(v1alpha1.LimitationNoStreaming, "no card declares capabilities.streaming, so the operator polls tasks. "+
			"If the agent can stream, set spec.updates.mode to Subscribe")
	}
	switch {
	case card == nil && mode != v1alpha1.UpdatesPush:
		add(v1alpha1.LimitationNoPushNotifications, "with spec.interfaces the operator reads no card. "+
			"If the agent sends push notifications, set spec.updates.mode to Push")
	case card != nil && !card.PushNotifications:
		add(v1alpha1.LimitationNoPushNotifications,
			"the card doesn't declare capabilities.pushNotifications, so the operator uses streams or polls")
	}
	if endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		add(v1alpha1.LimitationRoundedNumbers, "protocol buffers round numbers in data that no 64-bit float holds, "+
			"such as long account numbers: write these as strings")
	}
	return list
}
