// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// The API server's errors, as the client sees them. If the response is lost, the write may have been made.
var (
	errConflict = errors.New("conflict")
	errGone     = errors.New("not found")
	errInvalid  = errors.New("invalid")
	errLost     = errors.New("no response")
)

// fakeServer is the API server. It has every version of every object, with one revision counter as in etcd.
type fakeServer struct {
	sim      *sim
	revision int
	// restoredRevision is the revision of the last restore. No cache shows an earlier one.
	restoredRevision int
	objects          []*objectHistory
	receipts         []receiptVersion
	// nextFaults are what a scenario lets go wrong with the next writes.
	nextFaults []writeFault
}

// objectHistory is the history of one Delegation.
type objectHistory struct {
	name     string
	versions []objectVersion
	// statusJSON is the latest status that was written.
	statusJSON []byte
}

// objectVersion is a Delegation from a revision on. Versions are never changed.
type objectVersion struct {
	revision int
	// delegation is nil once the object is gone.
	delegation *v1alpha1.Delegation
}

// asOf returns the Delegation at a revision, or nil if it didn't exist then.
func (o *objectHistory) asOf(revision int) *v1alpha1.Delegation {
	for _, version := range slices.Backward(o.versions) {
		if version.revision <= revision {
			return version.delegation
		}
	}
	return nil
}

// lastKnown returns the latest version that there was, also of an object that is gone.
func (o *objectHistory) lastKnown() *v1alpha1.Delegation {
	for _, version := range slices.Backward(o.versions) {
		if version.delegation != nil {
			return version.delegation
		}
	}
	return nil
}

// hasVersion reports whether the Delegation has met a condition at any time.
func (o *objectHistory) hasVersion(matches func(*v1alpha1.Delegation) bool) bool {
	return slices.ContainsFunc(o.versions, func(version objectVersion) bool {
		return version.delegation != nil && matches(version.delegation)
	})
}

// current returns a Delegation as it is now, or nil if it is gone.
func (srv *fakeServer) current(id int) *v1alpha1.Delegation {
	return srv.objects[id].asOf(srv.revision)
}

// list returns the Delegations that exist now.
func (srv *fakeServer) list() []*v1alpha1.Delegation {
	var existing []*v1alpha1.Delegation
	for id := range srv.objects {
		if d := srv.current(id); d != nil {
			existing = append(existing, d)
		}
	}
	return existing
}

// byName returns the Delegation that has a name now, or nil if there is none.
func (srv *fakeServer) byName(name string) *v1alpha1.Delegation {
	for id, object := range srv.objects {
		if d := srv.current(id); object.name == name && d != nil {
			return d
		}
	}
	return nil
}

// jobOf returns the Delegation that a reply continues, or nil if there is none.
func (srv *fakeServer) jobOf(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	if !isReply(d) {
		return nil
	}
	return srv.byName(d.Spec.Continues.Name)
}

func (srv *fakeServer) idOf(uid types.UID) int {
	return slices.IndexFunc(srv.objects, func(object *objectHistory) bool { return object.lastKnown().UID == uid })
}

func (srv *fakeServer) nameOf(id int) string {
	return srv.objects[id].name
}

// writeVerb is what a write is for.
type writeVerb string

const (
	verbJournal         writeVerb = "journal"
	verbRecord          writeVerb = "record"
	verbJob             writeVerb = "job"
	verbRetry           writeVerb = "retry"
	verbResume          writeVerb = "resume"
	verbPresume         writeVerb = "presume"
	verbPrepare         writeVerb = "prepare"
	verbRemoveFinalizer writeVerb = "remove finalizer"
	verbUser            writeVerb = "user"
)

// writeRequest is one request that changes an object. Its resourceVersion has to be the current one.
type writeRequest struct {
	verb    writeVerb
	id      int
	desired *v1alpha1.Delegation
	// replica makes the write, to carry out step. Both are nil for a user's write.
	replica *fakeReplica
	step    outbox.Step
	// sentAt is when the replica made the request.
	sentAt time.Time
	// content is what could be read of the message.
	content wire.Content
	// attempt is the one that a write of the journal is for.
	attempt *sendAttempt
	// predecessor is the deleted job from whose receipt a job resumes.
	predecessor *groundTruth
	// blind leaves the resourceVersion out, which the product never does.
	blind bool
	// onApplied is called when the write was made and its response will arrive.
	onApplied func()
}

// writeFault is what goes wrong with a write.
type writeFault int

const (
	writeNoFault writeFault = iota
	// writeRequestLost is refused, or lost on its way.
	writeRequestLost
	// writeResponseLost is made, and the response is lost.
	writeResponseLost
	// writeAppliedLate is made after the client has given up.
	writeAppliedLate
)

// request sends a replica's write. The response may be an error although the write was made, or is made later.
func (srv *fakeServer) request(write *writeRequest, done func(*v1alpha1.Delegation, error)) {
	s := srv.sim
	requestLatency := s.apiLatency()
	responseLatency := s.apiLatency()

	var written *v1alpha1.Delegation
	err := errLost // unless the server's response arrives
	receive := write.replica.guard(func() { done(written, err) })
	respond := func() { s.after(responseLatency, receive) }
	applyUnnoticed := func() { _, _ = srv.apply(write) }

	fault := srv.drawFault(write.replica)
	write.replica.lastWriteFailed = fault != writeNoFault

	switch fault {
	case writeNoFault:
		s.after(requestLatency, func() {
			written, err = srv.apply(write)
			if err == nil && write.onApplied != nil {
				write.onApplied()
			}
			write.replica.mayCrash()
			respond()
		})
	case writeRequestLost:
		s.after(requestLatency, respond)
	case writeResponseLost:
		s.after(requestLatency, func() {
			applyUnnoticed()
			respond()
		})
	case writeAppliedLate:
		s.after(requestLatency, respond)
		s.after(requestLatency+responseLatency+s.between(time.Millisecond, 10*time.Second), applyUnnoticed)
	}
}

func (srv *fakeServer) drawFault(replica *fakeReplica) writeFault {
	s := srv.sim

	if len(srv.nextFaults) > 0 {
		return shift(&srv.nextFaults)
	}

	fails := s.faulty(s.plan.apiErrorPercent)
	if !fails && replica.lastWriteFailed {
		fails = s.faulty(40) // an outage often outlasts the first retry
	}
	if !fails {
		return writeNoFault
	}

	return pick(s, writeRequestLost, writeResponseLost, writeAppliedLate)
}

// apply makes a write as the storage does: compare, validate, swap.
func (srv *fakeServer) apply(write *writeRequest) (*v1alpha1.Delegation, error) {
	old := srv.current(write.id)
	if old == nil {
		return nil, errGone
	}
	if !write.blind && write.desired.ResourceVersion != old.ResourceVersion {
		return nil, errConflict
	}

	update := srv.updateObject
	if write.verb == verbRecord || write.verb == verbJob {
		update = srv.updateStatus
	}
	next, err := update(write, old)
	if err != nil {
		return nil, err
	}

	if next.Status.Phase != old.Status.Phase {
		srv.sim.extend() // the deadline of a job that has waited for this one may begin now
	}
	srv.sim.react(write.id, old, next)

	if next.DeletionTimestamp != nil && len(next.Finalizers) == 0 {
		srv.put(write.id, nil)
	} else {
		srv.put(write.id, next)
	}
	return next, nil
}

// updateStatus checks and returns the result of a write to the status subresource. The status goes through JSON, which truncates
// times to seconds and drops empty fields.
func (srv *fakeServer) updateStatus(write *writeRequest, old *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	next := *old
	next.Status = v1alpha1.DelegationStatus{}

	statusJSON, err := json.Marshal(&write.desired.Status)
	if err == nil {
		err = json.Unmarshal(statusJSON, &next.Status)
	}
	if err != nil {
		srv.sim.abortOnError(err)
		return nil, err
	}

	object := srv.objects[write.id]
	changesNothing := bytes.Equal(statusJSON, object.statusJSON)
	srv.sim.checkWrite(write, old, &next, changesNothing)

	object.statusJSON = statusJSON
	return &next, nil
}

// updateObject checks and returns the result of a write to the spec and the metadata. JSON would lose nothing of what changes there.
func (srv *fakeServer) updateObject(write *writeRequest, old *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	next := *old
	next.Spec = write.desired.Spec
	next.Annotations = write.desired.Annotations
	next.Finalizers = write.desired.Finalizers

	if !isValidUpdate(old, &next) {
		return nil, errInvalid
	}
	if specChanged(&old.Spec, &next.Spec) {
		next.Generation++
	}

	srv.sim.checkWrite(write, old, &next, false)
	return &next, nil
}

// isValidUpdate mirrors the validation of the CRD and the API server.
func isValidUpdate(old, next *v1alpha1.Delegation) bool {
	changesMessageID := old.Spec.MessageID != "" && next.Spec.MessageID != old.Spec.MessageID
	changesContextID := old.Spec.ContextID != "" && next.Spec.ContextID != old.Spec.ContextID
	if changesMessageID || changesContextID {
		return false
	}

	revokesCancel := old.Spec.Cancel && !next.Spec.Cancel
	addsFinalizerTooLate := old.DeletionTimestamp != nil && len(next.Finalizers) > len(old.Finalizers)
	return !revokesCancel && !addsFinalizerTooLate && !expectsTooLate(old, next)
}

// expectsTooLate reports whether an update changes the expectation of a job that has completed without a user's decision.
func expectsTooLate(old, next *v1alpha1.Delegation) bool {
	resolution := old.Status.Delivery.Resolution
	isMarkedDone := resolution != nil && resolution.Action == v1alpha1.ResolutionDone
	return old.Status.Phase == v1alpha1.PhaseCompleted && !isMarkedDone && !reflect.DeepEqual(old.Spec.Expect, next.Spec.Expect)
}

// specChanged compares the fields of a spec that may change.
func specChanged(old, next *v1alpha1.DelegationSpec) bool {
	sameIDs := old.MessageID == next.MessageID && old.ContextID == next.ContextID
	sameFlags := old.Suspend == next.Suspend && old.Cancel == next.Cancel && old.Attempted == next.Attempted
	sameRetries := ptr.Equal(old.Retry, next.Retry) && ptr.Equal(old.RetryRequest, next.RetryRequest)
	sameRequests := sameRetries && ptr.Equal(old.Resolution, next.Resolution)
	sameExpectation := reflect.DeepEqual(old.Expect, next.Expect)
	sameStart := old.NotBefore.Equal(next.NotBefore)
	sameSettings := sameFlags && sameExpectation && sameStart

	unchanged := sameIDs && sameSettings && sameRequests
	return !unchanged
}

// put stores a version and sends it to the watches.
func (srv *fakeServer) put(id int, d *v1alpha1.Delegation) {
	srv.revision++
	if d != nil {
		d.ResourceVersion = strconv.Itoa(srv.revision)
	}

	object := srv.objects[id]
	object.versions = append(object.versions, objectVersion{revision: srv.revision, delegation: d})

	for _, replica := range srv.sim.replicas {
		replica.publish(id, srv.revision)
	}
}

// create stores a new object and returns its id.
func (srv *fakeServer) create(d *v1alpha1.Delegation) int {
	id := len(srv.objects)
	srv.objects = append(srv.objects, &objectHistory{name: d.Name})
	srv.put(id, d)
	return id
}

// remove deletes an object, or marks it if it has a finalizer.
func (srv *fakeServer) remove(id int) {
	d := srv.current(id)
	if d == nil || d.DeletionTimestamp != nil {
		return
	}
	if len(d.Finalizers) == 0 {
		srv.put(id, nil)
		return
	}

	marked := *d
	marked.DeletionTimestamp = &metav1.Time{Time: srv.sim.now().Truncate(time.Second)}
	marked.Generation++
	srv.put(id, &marked)
}

// edit makes a user's change to the current version, and reports whether it was accepted.
func (srv *fakeServer) edit(id int, change func(*v1alpha1.Delegation)) bool {
	d := srv.current(id).DeepCopy()
	if d == nil {
		return false
	}

	change(d)
	_, err := srv.apply(&writeRequest{verb: verbUser, id: id, desired: d})
	return err == nil
}
