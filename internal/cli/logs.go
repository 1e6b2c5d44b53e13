// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

const logsHelp = `Print a job's conversation in order: the messages, the model's words, and each call of a tool with its
arguments and its result or error. Calls show only if the agent's framework reports them.

The command reads the task from the agent, and stores nothing. You need permission to get the RemoteAgent and its
credentials, and to port-forward to an agent in the cluster. Values that the conversation has taken from Secrets are
redacted where they occur whole. You see only the names and outcomes of the calls if you can't read one of those
Secrets, if it has changed since, or if a reply that may have used one is gone.

-o json prints one object per line, and cuts nothing. With --follow, a call is printed again when its outcome changes.`

const (
	// followInterval is the shortest time between two reads of a running task.
	followInterval = 2 * time.Second
	// maxFollowPause bounds the time that doubles while the agent responds with 429.
	maxFollowPause = time.Minute
	// requestsPerRead leaves most of a declared rate limit to the operator: one request in this many may be a follower's.
	requestsPerRead = 4
)

// logsCommand is kubectl delegation logs.
type logsCommand struct {
	*plugin
	follow bool
	full   bool
	format string

	secrets conversationSecrets
	// printed counts how often each entry was printed.
	printed map[[sha256.Size]byte]int
	// lastText is the text with which the running task ended at the previous read.
	lastText string
	// hasLargeFiles is true once the task could only be read without its artifacts.
	hasLargeFiles bool
}

func (p *plugin) logs() *cobra.Command {
	l := &logsCommand{plugin: p, printed: map[[sha256.Size]byte]int{}}
	l.secrets.replies = map[types.UID]*v1alpha1.Delegation{}

	c := &cobra.Command{
		Use:               "logs NAME",
		Short:             "Print what the agent has said and called for a job",
		Long:              logsHelp,
		Example:           "  kubectl delegation logs refund-17 --follow",
		RunE:              p.action(1, 1, l.run),
		ValidArgsFunction: p.completeDelegations(1, func(d *v1alpha1.Delegation) bool { return d.Spec.Continues == nil }),
	}

	c.Flags().BoolVarP(&l.follow, "follow", "f", false, "keep printing until the task ends")
	c.Flags().BoolVar(&l.full, "full", false, "don't cut long texts, arguments and results")
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "connect without asking for confirmation")
	bindChoice(c, &l.format, "output", "o", "output format", "json")
	return c
}

func (l *logsCommand) run(ctx context.Context, names []string) error {
	job, err := l.getDelegation(ctx, names[0])
	if err != nil {
		return l.explainNotFound(ctx, names[0], err)
	}
	if to := job.Spec.Continues; to != nil {
		return fmt.Errorf("%s is a reply. For the conversation of its job: %s", job.Name,
			l.prompt.Kubectl("delegation logs", job.Namespace, to.Name))
	}

	job, err = l.awaitTask(ctx, job)
	if err != nil {
		return err
	}
	if job.Status.TaskID == "" {
		return fmt.Errorf("%s has no task. For its state: %s", job.Name, l.prompt.Command("describe", job))
	}

	agent, remoteAgent, err := l.connectForTask(ctx, job)
	if err != nil {
		return err
	}
	defer agent.Close()

	if l.follow {
		return l.followTask(ctx, agent, job, readInterval(remoteAgent))
	}

	result, err := l.printTask(ctx, agent, job)
	if err == nil {
		l.noteState(result.Task, job)
	}
	return err
}

// awaitTask returns the job once it has a task or has finished. Without --follow, it doesn't wait.
func (l *logsCommand) awaitTask(ctx context.Context, job *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	isPending := func() bool { return job.Status.TaskID == "" && !record.IsFinished(job) }
	if !l.follow || !isPending() {
		return job, nil
	}

	l.note("Waiting until %s has a task. To see what holds it up: %s", job.Name, l.prompt.Command("describe", job))
	err := wait.PollUntilContextCancel(ctx, followInterval/4, false, func(ctx context.Context) (done bool, err error) {
		job, err = l.getDelegation(ctx, job.Name)
		return err == nil && !isPending(), err
	})
	return job, err
}

// readInterval returns the time between two reads of a follower.
func readInterval(ra *v1alpha1.RemoteAgent) time.Duration {
	perMinute := time.Duration(ra.Spec.Delivery.RequestsPerMinute)
	if perMinute == 0 {
		return followInterval
	}
	return max(followInterval, requestsPerRead*time.Minute/perMinute)
}

// followTask prints what is new until the task ends, or its job leaves it. It outlasts a restart of the agent.
func (l *logsCommand) followTask(
	ctx context.Context, agent *agentclient.Client, job *v1alpha1.Delegation, interval time.Duration,
) error {
	hasRead := false
	hasWarned := false
	pause := interval
	var nextRead time.Time

	// The job is read more often than the task, so that its end shows promptly.
	return wait.PollUntilContextCancel(ctx, followInterval, true, func(ctx context.Context) (bool, error) {
		current, err := l.getDelegation(ctx, job.Name)
		if err != nil {
			return false, err
		}

		isSameTask := current.Status.TaskID == job.Status.TaskID
		if isSameTask {
			job = current
		}
		l.follow = isSameTask && !record.IsFinished(job)

		began := time.Now()
		if l.follow && began.Add(followInterval/2).Before(nextRead) {
			return false, nil
		}

		result, err := l.printTask(ctx, agent, job)
		pause = pauseAfter(result, interval, pause)
		nextRead = began.Add(pause)

		if l.follow && mayPass(result, hasRead) {
			if !hasWarned {
				l.note("warning: the task can't be read (%s). Trying again.", screen.CallResult(result))
			}
			hasWarned = true
			return false, nil
		}
		if err != nil {
			return false, err
		}
		hasRead = true
		hasWarned = false

		hasEnded := !l.follow || result.Task.State.Terminal()
		if hasEnded {
			l.noteState(result.Task, job)
		}
		return hasEnded, nil
	})
}

// pauseAfter returns the time until the next read. It is the interval, unless the agent has responded with 429.
func pauseAfter(result wire.Result, interval, lastPause time.Duration) time.Duration {
	if result.Code != wire.CodeTooManyRequests {
		return interval
	}
	return max(interval, min(2*lastPause, maxFollowPause), result.RetryAfter)
}

// mayPass reports whether a read has failed, but is worth repeating. If the first fails, the settings may be wrong.
func mayPass(result wire.Result, hasRead bool) bool {
	hasFailed := result.Task == nil && result.Outcome != "" && result.Outcome != wire.Absent
	return hasFailed && (hasRead || result.Code == wire.CodeTooManyRequests)
}

// printTask reads the task, and prints the entries that it hasn't printed yet.
func (l *logsCommand) printTask(
	ctx context.Context, agent *agentclient.Client, job *v1alpha1.Delegation,
) (wire.Result, error) {
	if err := l.refreshSecrets(ctx, job, &l.secrets); err != nil {
		return wire.Result{}, err
	}

	result, err := l.readTranscript(ctx, agent, job)
	if err != nil {
		return result, err
	}

	if err := l.secrets.checkReplies(job, result.Task); err != nil {
		l.withholdTexts(&l.secrets, err)
	}

	entries := screen.LogEntries(result.Task)
	if l.secrets.incomplete {
		entries = screen.CallOutcomes(entries)
	}
	if l.follow && !result.Task.State.Terminal() {
		entries = l.withoutGrowingText(entries)
	}

	return result, l.printNew(entries)
}

// readTranscript reads the task, and does without its artifacts if they make it too large.
func (l *logsCommand) readTranscript(
	ctx context.Context, agent *agentclient.Client, job *v1alpha1.Delegation,
) (wire.Result, error) {
	options := agentclient.CallOptions{Transcript: true, Secrets: l.secrets.values, Session: job.Status.Delivery.Session}
	list := func() wire.Result {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()

		return agent.With(options).GetTranscript(ctx, job.Status.TaskID, job.Status.ContextID)
	}

	if l.hasLargeFiles {
		return checkTask(list(), job)
	}

	result, err := getTask(ctx, agent, job, options)
	isCut := err == nil && len(result.Task.History) == 0 && result.Task.MoreArtifacts > 0
	if !isCut && result.Code != wire.CodeResponseTooLarge {
		return result, err
	}

	listed, listErr := checkTask(list(), job)
	if listErr != nil || len(listed.Task.Transcript) == 0 {
		return result, err
	}

	l.note("The task's files are too large to be read, and aren't shown.")
	l.hasLargeFiles = true
	return listed, nil
}

// withoutGrowingText holds the agent's last text back until two reads agree on it, because a model may be streaming it.
func (l *logsCommand) withoutGrowingText(entries []screen.LogEntry) []screen.LogEntry {
	last := len(entries) - 1
	if last < 0 || !entries[last].IsAgentText() || entries[last].Text == l.lastText {
		return entries
	}

	l.lastText = entries[last].Text
	return entries[:last]
}

// printNew compares entries by their content, because their positions shift while the task runs.
func (l *logsCommand) printNew(entries []screen.LogEntry) error {
	var out strings.Builder
	seen := map[[sha256.Size]byte]int{}

	for _, entry := range entries {
		encoded, err := json.Marshal(entry)
		if err != nil {
			return err
		}

		key := sha256.Sum256(encoded)
		seen[key]++
		if seen[key] <= l.printed[key] {
			continue
		}
		l.printed[key]++

		if l.format == "json" {
			out.WriteString(string(encoded) + "\n")
		} else {
			out.WriteString(entry.Format(l.full))
		}
	}

	return l.printContent(out.String(), l.format)
}

// noteState tells where the conversation stands, and what it lacks.
func (l *logsCommand) noteState(task *wire.Task, job *v1alpha1.Delegation) {
	isCall := func(entry wire.Entry) bool { return entry.Call != nil }

	switch {
	case task.Truncated || task.HistoryTooLarge:
		l.note("warning: the task is too large to be read with its history.")
	case task.HistoryIncomplete || !task.BeginsWithUserMessage():
		l.note("warning: the agent hasn't returned the whole history.")
	case !slices.ContainsFunc(task.Transcript, isCall):
		l.note("The task shows no call of a tool.")
	}

	l.note("The task is in %s.", screen.Line(string(task.State), 64))
	if record.IsFinished(job) && !record.HasSucceeded(&job.Status) {
		l.note("The job is %s (%s): %s", job.Status.Phase, job.Status.Reason(), l.prompt.Command("describe", job))
	}
}
