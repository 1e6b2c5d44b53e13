// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Event is what a push says. Fields that the push lacks are zero.
type Event struct {
	TaskID string
	// State is in the spelling of A2A 1.0.
	State v1alpha1.TaskState
	// Timestamp is the agent's time of the state.
	Timestamp time.Time
	// ID identifies duplicates. It is empty if an identical push could be news.
	ID string
}

const statePrefix = "TASK_STATE_"

var stateForm = regexp.MustCompile(`^` + statePrefix + `[A-Z_]{1,48}$`)

// parseEvent reads a StreamResponse (A2A 1.0, section 3.2.3) or a bare update (A2A 0.3). It skips what it can't read.
func parseEvent(body []byte) Event {
	type update struct {
		ID, TaskID, MessageID string
		Status                struct{ State, Timestamp string }
		Artifact              *struct{}
	}
	var r struct {
		update
		Task, Message, StatusUpdate, ArtifactUpdate *update
	}
	_ = json.Unmarshal(body, &r)
	u := cmp.Or(r.ArtifactUpdate, r.StatusUpdate, r.Message, r.Task, &r.update)
	e, state := Event{TaskID: cmp.Or(u.TaskID, u.ID)}, u.Status.State
	if !strings.HasPrefix(state, statePrefix) { // A2A 0.3 says input-required
		state = statePrefix + strings.ToUpper(strings.ReplaceAll(state, "-", "_"))
	}
	if stateForm.MatchString(state) {
		e.State = v1alpha1.TaskState(state)
	}
	e.Timestamp, _ = time.Parse(time.RFC3339Nano, u.Status.Timestamp)
	if !e.Timestamp.IsZero() || u.Artifact != nil || u.MessageID != "" {
		e.ID = fmt.Sprintf("%x", sha256.Sum256(body))
	}
	return e
}

// Mark returns the value of v1alpha1.HintAnnotation that passes the event on to the leader. It is empty if the status
// or the annotation already says as much, so that duplicates and late events cause no write.
func (e Event) Mark(d *v1alpha1.Delegation) string {
	mark := string(e.State)
	if !e.Timestamp.IsZero() {
		mark += " " + e.Timestamp.UTC().Format(time.RFC3339Nano)
	}
	last := d.Annotations[v1alpha1.HintAnnotation]
	lastState, text, _ := strings.Cut(last, " ")
	lastTime, _ := time.Parse(time.RFC3339Nano, text) // zero if there is none
	if !e.isNews(&d.Status) || mark == last || v1alpha1.TaskState(lastState).Terminal() || e.isBefore(lastTime) {
		return ""
	}
	return mark
}

func (e Event) isNews(s *v1alpha1.DelegationStatus) bool {
	switch {
	case e.State == "", s.Phase.Finished(), s.StateTime != nil && e.isBefore(s.StateTime.Time):
		return false
	case s.TaskID == "": // the response to the message is on its way, and shows that the task runs
		return e.State.Terminal() || e.State.Interrupted()
	case e.TaskID != "" && e.TaskID != s.TaskID:
		return false
	}
	// The API server keeps microseconds.
	isLater := s.StateTime != nil && e.Timestamp.Truncate(time.Microsecond).After(s.StateTime.Time)
	return e.State != s.State || e.State.Interrupted() && isLater
}

// isBefore reports whether the event is older than t. The end of a task never is, whatever the agent's clock says.
func (e Event) isBefore(t time.Time) bool {
	return !e.State.Terminal() && !e.Timestamp.IsZero() && e.Timestamp.Before(t)
}
