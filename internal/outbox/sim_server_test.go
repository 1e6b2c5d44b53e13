// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// The API server's errors, as the client sees them. If the response is lost, the write may have been made.
var (
	errSimConflict = errors.New("conflict")
	errSimGone     = errors.New("not found")
	errSimInvalid  = errors.New("invalid")
	errSimLost     = errors.New("no response")
)

// simServer is the API server. It has every version of every object, with one revision counter as in etcd.
type simServer struct {
	sim      *sim
	revision int
	// restoredRevision is the revision of the last restore. No cache shows an earlier one.
	restoredRevision int
	objects          []*simObject
	receipts         []simReceipt
}

// simObject is the history of one Delegation.
type simObject struct {
	name     string
	versions []simVersion
	// statusJSON is the latest status that was written.
	statusJSON []byte
}

// simVersion is a Delegation from a revision on. Versions are never changed.
type simVersion struct {
	revision int
	// delegation is nil once the object is gone.
	delegation *v1alpha1.Delegation
}

// asOf returns the Delegation at a revision, or nil if it didn't exist then.
func (o *simObject) asOf(revision int) *v1alpha1.Delegation {
	for _, version := range slices.Backward(o.versions) {
		if version.revision <= revision {
			return version.delegation
		}
	}
	return nil
}

// lastKnown returns the latest version that there was, also of an object that is gone.
func (o *simObject) lastKnown() *v1alpha1.Delegation {
	for _, version := range slices.Backward(o.versions) {
		if version.delegation != nil {
			return version.delegation
		}
	}
	return nil
}

// hasVersion reports whether the Delegation has met a condition at any time.
func (o *simObject) hasVersion(matches func(*v1alpha1.Delegation) bool) bool {
	return slices.ContainsFunc(o.versions, func(version simVersion) bool {
		return version.delegation != nil && matches(version.delegation)
	})
}

// current returns a Delegation as it is now, or nil if it is gone.
func (srv *simServer) current(id int) *v1alpha1.Delegation {
	return srv.objects[id].asOf(srv.revision)
}

// byName returns the Delegation that has a name now, or nil if there is none.
func (srv *simServer) byName(name string) *v1alpha1.Delegation {
	for id, object := range srv.objects {
		if d := srv.current(id); object.name == name && d != nil {
			return d
		}
	}
	return nil
}

// jobOf returns the Delegation that a reply continues, or nil if there is none.
func (srv *simServer) jobOf(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	if !simIsReply(d) {
		return nil
	}
	return srv.byName(d.Spec.Continues.Name)
}

func (srv *simServer) idOf(uid types.UID) int {
	return slices.IndexFunc(srv.objects, func(object *simObject) bool { return object.lastKnown().UID == uid })
}

func (srv *simServer) nameOf(id int) string {
	return srv.objects[id].name
}

// simVerb is what a write is for.
type simVerb string

const (
	simVerbJournal         simVerb = "journal"
	simVerbRecord          simVerb = "record"
	simVerbJob             simVerb = "job"
	simVerbRetry           simVerb = "retry"
	simVerbResume          simVerb = "resume"
	simVerbPrepare         simVerb = "prepare"
	simVerbRemoveFinalizer simVerb = "remove finalizer"
	simVerbUser            simVerb = "user"
)

// simWrite is one request that changes an object. Its resourceVersion has to be the current one.
type simWrite struct {
	verb    simVerb
	id      int
	desired *v1alpha1.Delegation
	// replica makes the write, to carry out step. Both are nil for a user's write.
	replica *simReplica
	step    Step
	// content is what could be read of the message.
	content wire.Content
	// attempt is the one that a write of the journal is for.
	attempt *simAttempt
	// predecessor is the deleted job from whose receipt a job resumes.
	predecessor *simFacts
	// blind leaves the resourceVersion out, which the product never does.
	blind bool
	// onApplied is called when the write was made and its response will arrive.
	onApplied func()
}

// simWriteFault is what goes wrong with a write.
type simWriteFault int

const (
	simWriteNoFault simWriteFault = iota
	// simWriteRequestLost is refused, or lost on its way.
	simWriteRequestLost
	// simWriteResponseLost is made, and the response is lost.
	simWriteResponseLost
	// simWriteAppliedLate is made after the client has given up.
	simWriteAppliedLate
)

// request sends a replica's write. The response may be an error although the write was made, or is made later.
func (srv *simServer) request(write *simWrite, done func(*v1alpha1.Delegation, error)) {
	s := srv.sim
	requestLatency := s.apiLatency()
	responseLatency := s.apiLatency()

	var written *v1alpha1.Delegation
	err := errSimLost // unless the server's response arrives
	receive := write.replica.guard(func() { done(written, err) })
	respond := func() { s.after(responseLatency, receive) }
	applyUnnoticed := func() { _, _ = srv.apply(write) }

	fault := srv.drawFault(write.replica)
	write.replica.lastWriteFailed = fault != simWriteNoFault

	switch fault {
	case simWriteNoFault:
		s.after(requestLatency, func() {
			written, err = srv.apply(write)
			if err == nil && write.onApplied != nil {
				write.onApplied()
			}
			write.replica.mayCrash()
			respond()
		})
	case simWriteRequestLost:
		s.after(requestLatency, respond)
	case simWriteResponseLost:
		s.after(requestLatency, func() {
			applyUnnoticed()
			respond()
		})
	case simWriteAppliedLate:
		s.after(requestLatency, respond)
		s.after(requestLatency+responseLatency+s.between(time.Millisecond, 10*time.Second), applyUnnoticed)
	}
}

func (srv *simServer) drawFault(replica *simReplica) simWriteFault {
	s := srv.sim

	fails := s.faulty(s.plan.apiErrorPercent)
	if !fails && replica.lastWriteFailed {
		fails = s.faulty(40) // an outage often outlasts the first retry
	}
	if !fails {
		return simWriteNoFault
	}

	return simPick(s, simWriteRequestLost, simWriteResponseLost, simWriteAppliedLate)
}

// apply makes a write as the storage does: compare, validate, swap.
func (srv *simServer) apply(write *simWrite) (*v1alpha1.Delegation, error) {
	old := srv.current(write.id)
	if old == nil {
		return nil, errSimGone
	}
	if !write.blind && write.desired.ResourceVersion != old.ResourceVersion {
		return nil, errSimConflict
	}

	update := srv.updateObject
	if write.verb == simVerbRecord || write.verb == simVerbJob {
		update = srv.updateStatus
	}
	next, err := update(write, old)
	if err != nil {
		return nil, err
	}

	srv.sim.react(write.id, old, next)

	if next.DeletionTimestamp != nil && len(next.Finalizers) == 0 {
		srv.purge(write.id)
	} else {
		srv.put(write.id, next)
	}
	return next, nil
}

// updateStatus checks and returns the result of a write to the status subresource. The status goes through JSON, which truncates
// times to seconds and drops empty fields.
func (srv *simServer) updateStatus(write *simWrite, old *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	next := *old
	next.Status = v1alpha1.DelegationStatus{}

	statusJSON, err := json.Marshal(&write.desired.Status)
	if err == nil {
		err = json.Unmarshal(statusJSON, &next.Status)
	}
	if err != nil {
		srv.sim.abort(err)
		return nil, err
	}

	object := srv.objects[write.id]
	changesNothing := bytes.Equal(statusJSON, object.statusJSON)
	srv.sim.checkWrite(write, old, &next, changesNothing)

	object.statusJSON = statusJSON
	return &next, nil
}

// updateObject checks and returns the result of a write to the spec and the metadata. JSON would lose nothing of what changes there.
func (srv *simServer) updateObject(write *simWrite, old *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	next := *old
	next.Spec = write.desired.Spec
	next.Annotations = write.desired.Annotations
	next.Finalizers = write.desired.Finalizers

	if !simIsValidUpdate(old, &next) {
		return nil, errSimInvalid
	}
	if simSpecChanged(&old.Spec, &next.Spec) {
		next.Generation++
	}

	srv.sim.checkWrite(write, old, &next, false)
	return &next, nil
}

// simIsValidUpdate mirrors the validation of the CRD and the API server.
func simIsValidUpdate(old, next *v1alpha1.Delegation) bool {
	changesMessageID := old.Spec.MessageID != "" && next.Spec.MessageID != old.Spec.MessageID
	changesContextID := old.Spec.ContextID != "" && next.Spec.ContextID != old.Spec.ContextID
	if changesMessageID || changesContextID {
		return false
	}

	revokesCancel := old.Spec.Cancel && !next.Spec.Cancel
	addsFinalizerTooLate := old.DeletionTimestamp != nil && len(next.Finalizers) > len(old.Finalizers)
	return !revokesCancel && !addsFinalizerTooLate
}

// simSpecChanged compares the fields of a spec that may change.
func simSpecChanged(old, next *v1alpha1.DelegationSpec) bool {
	sameIDs := old.MessageID == next.MessageID && old.ContextID == next.ContextID
	sameFlags := old.Suspend == next.Suspend && old.Cancel == next.Cancel && old.Attempted == next.Attempted
	sameRetries := ptr.Equal(old.Retry, next.Retry) && ptr.Equal(old.RetryRequest, next.RetryRequest)
	sameRequests := sameRetries && ptr.Equal(old.Resolution, next.Resolution)

	return !sameIDs || !sameFlags || !sameRequests
}

// put stores a version and sends it to the watches.
func (srv *simServer) put(id int, d *v1alpha1.Delegation) {
	srv.revision++
	if d != nil {
		d.ResourceVersion = strconv.Itoa(srv.revision)
	}

	object := srv.objects[id]
	object.versions = append(object.versions, simVersion{revision: srv.revision, delegation: d})

	for _, replica := range srv.sim.replicas {
		replica.publish(id, srv.revision)
	}
}

// create stores a new object and returns its id.
func (srv *simServer) create(d *v1alpha1.Delegation) int {
	id := len(srv.objects)
	srv.objects = append(srv.objects, &simObject{name: d.Name})
	srv.put(id, d)
	return id
}

// remove deletes an object, or marks it if it has a finalizer.
func (srv *simServer) remove(id int) {
	d := srv.current(id)
	if d == nil || d.DeletionTimestamp != nil {
		return
	}
	if len(d.Finalizers) == 0 {
		srv.purge(id)
		return
	}

	marked := *d
	marked.DeletionTimestamp = &metav1.Time{Time: srv.sim.now().Truncate(time.Second)}
	marked.Generation++
	srv.put(id, &marked)
}

// purge makes a deleted object disappear.
func (srv *simServer) purge(id int) {
	srv.put(id, nil)
	srv.sim.noteDeletion(id)
}

// edit makes a user's change to the current version, and reports whether it was accepted.
func (srv *simServer) edit(id int, change func(*v1alpha1.Delegation)) bool {
	d := srv.current(id).DeepCopy()
	if d == nil {
		return false
	}

	change(d)
	_, err := srv.apply(&simWrite{verb: simVerbUser, id: id, desired: d})
	return err == nil
}
