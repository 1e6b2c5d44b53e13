// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/bench/lab"
)

const (
	// An agent at silentPath never responds. The tasks of one at workingPath never end.
	silentPath  = "/silent"
	workingPath = "/working"
	// An agent at largePath responds with largeResponse bytes.
	largePath     = "/large"
	largeResponse = 15 << 20

	crowdNamespace = "bench-crowd"
	silentAgents   = 20
	silentMessages = 50
	openTasks      = 10000
	crowdProbes    = 60
)

// crowd measures how long a new message takes to its agent beside many that are stuck: at agents that never respond,
// beside open tasks, and beside open tasks right after a start of the manager.
func (b *bench) crowd(ctx context.Context) error {
	if err := b.client.Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: crowdNamespace}}); err != nil {
		return err
	}
	fmt.Println("| a new message, from its creation to the agent | messages | median | longest | peak RSS |")
	fmt.Println("|:--|--:|--:|--:|--:|")
	if err := b.besideCostlyTenant(ctx); err != nil {
		return err
	}
	if err := b.besideSilentAgents(ctx); err != nil {
		return err
	}
	return b.besideOpenTasks(ctx)
}

// besideCostlyTenant probes while another namespace creates objects that are expensive for the manager.
func (b *bench) besideCostlyTenant(ctx context.Context) error {
	if err := b.createAgent(ctx, "large", largePath); err != nil {
		return err
	}
	loads := []struct {
		what  string
		count int
		build func(i int) client.Object
	}{
		{"replies in a chain", 1000, func(i int) client.Object {
			d := newDelegation(crowdNamespace, fmt.Sprint("chain-", i+1), "large")
			d.Spec.Continues = &v1alpha1.QuestionReference{Name: fmt.Sprint("chain-", i)}
			return d
		}},
		{"cards that never arrive", 40, func(i int) client.Object {
			ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: crowdNamespace, Name: fmt.Sprint("card-", i)}}
			ra.Spec.CardURL = b.agent.URL + silentPath
			return ra
		}},
		{"responses of 15 MiB", 16, func(i int) client.Object {
			return newDelegation(crowdNamespace, fmt.Sprint("large-", i), "large")
		}},
	}
	return b.withManager(ctx, func(o *operator) error {
		for n, load := range loads {
			if err := b.awaitQuiet(ctx); err != nil {
				return err
			}
			created := make(chan error)
			go func() {
				created <- lab.Each(ctx, creators, 0, load.count, func(ctx context.Context, i int) error {
					return b.client.Create(ctx, load.build(i))
				})
			}()
			err := b.probeCrowd(ctx, o, fmt.Sprint("costly-", n), fmt.Sprintf("beside %d %s", load.count, load.what))
			if err := errors.Join(err, <-created); err != nil {
				return err
			}
		}
		return nil
	})
}

func (b *bench) besideSilentAgents(ctx context.Context) error {
	for i := range silentAgents {
		if err := b.createAgent(ctx, fmt.Sprintf("silent-%02d", i), silentPath); err != nil {
			return err
		}
	}
	if err := lab.Each(ctx, creators, 0, silentAgents*silentMessages, func(ctx context.Context, i int) error {
		name, agent := fmt.Sprintf("silent-%04d", i), fmt.Sprintf("silent-%02d", i%silentAgents)
		return b.client.Create(ctx, newDelegation(crowdNamespace, name, agent))
	}); err != nil {
		return err
	}
	return b.withManager(ctx, func(o *operator) error {
		if err := b.awaitQuiet(ctx); err != nil {
			return err
		}
		return b.probeCrowd(ctx, o, "silent",
			fmt.Sprintf("beside %d messages to %d agents that never respond", silentAgents*silentMessages, silentAgents))
	})
}

func (b *bench) besideOpenTasks(ctx context.Context) error {
	if err := b.client.DeleteAllOf(ctx, &v1alpha1.Delegation{}, client.InNamespace(crowdNamespace)); err != nil {
		return err
	}
	keys := lab.DelegationKeys + crowdNamespace + "/"
	if err := errors.Join(b.remove(ctx, keys), b.createAgent(ctx, "working", workingPath)); err != nil {
		return err
	}
	if err := b.withManager(ctx, func(o *operator) error {
		if err := errors.Join(b.createOpenTasks(ctx), lab.Pause(ctx, calm)); err != nil {
			return err
		}
		return b.probeCrowd(ctx, o, "open", fmt.Sprintf("beside %d open tasks", openTasks))
	}); err != nil {
		return err
	}
	return b.withManager(ctx, func(o *operator) error {
		first := newDelegation(activeNamespace, "first", promptAgent)
		if err := b.client.Create(ctx, first); err != nil {
			return err
		}
		if _, err := b.received(ctx, o, map[string]time.Time{*first.Spec.Message.Parts[0].Text: o.started}); err != nil {
			return err
		}
		ready := time.Since(o.started).Round(100 * time.Millisecond)
		return b.probeCrowd(ctx, o, "start",
			fmt.Sprintf("beside %d open tasks, right after a start, which took %s", openTasks, ready))
	})
}

func (b *bench) withManager(ctx context.Context, do func(*operator) error) error {
	o, err := b.start(ctx)
	if err != nil {
		return err
	}
	return errors.Join(do(o), o.Stop())
}

// awaitQuiet waits until nothing is written any more.
func (b *bench) awaitQuiet(ctx context.Context) error {
	for last := int64(-1); ; {
		now, err := b.revision(ctx)
		if err != nil || now == last {
			return err
		}
		last = now
		if err := lab.Pause(ctx, settleWindow); err != nil {
			return err
		}
	}
}

// createOpenTasks has the operator begin one task, and copies its Delegation.
func (b *bench) createOpenTasks(ctx context.Context) error {
	d := newDelegation(crowdNamespace, templateName, "working")
	if err := b.client.Create(ctx, d); err != nil {
		return err
	}
	for d.Status.Phase != v1alpha1.PhaseWorking {
		if err := errors.Join(pause(ctx), b.client.Get(ctx, client.ObjectKeyFromObject(d), d)); err != nil {
			return err
		}
	}
	t, err := readTemplate(ctx, b.etcd, d)
	if err != nil {
		return err
	}
	revision, err := t.fill(ctx, b.etcd, func(i int) string { return fmt.Sprintf("open-%05d", i) }, 0, openTasks)
	return errors.Join(err, b.caughtUp(ctx, revision))
}

func (b *bench) createAgent(ctx context.Context, name, path string) error {
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: crowdNamespace, Name: name}}
	ra.Spec.Interfaces = []v1alpha1.AgentInterface{{URL: b.agent.URL + path}}
	ra.Spec.Delivery.AttemptTimeout.Duration = time.Hour
	ra.Spec.Updates.PollInterval.Duration, ra.Spec.Updates.MaxPollInterval.Duration = 2*time.Second, time.Minute
	return b.client.Create(ctx, ra)
}

// probeCrowd creates Delegations in another namespace, one after the other, and prints how long their messages took.
func (b *bench) probeCrowd(ctx context.Context, o *operator, prefix, beside string) error {
	created := map[string]time.Time{}
	for i := range crowdProbes {
		d := newDelegation(activeNamespace, fmt.Sprintf("%s-%02d", prefix, i), promptAgent)
		created[*d.Spec.Message.Parts[0].Text] = time.Now()
		if err := errors.Join(b.client.Create(ctx, d), lab.Pause(ctx, probeEvery)); err != nil {
			return err
		}
	}
	took, err := b.received(ctx, o, created)
	if err != nil {
		return err
	}
	slices.Sort(took)
	used, err := o.Used()
	median, longest := took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond)
	fmt.Printf("| %s | %d | %s | %s | %d MiB |\n", beside, len(took), median, longest, used.Peak>>20)
	return err
}

// respondAtLength responds with a finished task: half of it is one text, and half a history of tiny messages.
func respondAtLength(w http.ResponseWriter, _ *http.Request) {
	const entry = `{"messageId":"m"},`
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","result":{"task":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"},`+
		`"artifacts":[{"artifactId":"a","parts":[{"text":"%s"}]}],"history":[%s{}]}}}`,
		strings.Repeat("x", largeResponse/2), strings.Repeat(entry, largeResponse/2/len(entry)))
}

// workForEver responds to SendMessage with a new task, and to GetTask with the task that was asked for. Both are in
// progress.
func (a *agent) workForEver(w http.ResponseWriter, r *http.Request) {
	var call struct {
		ID     json.RawMessage `json:"id"`
		Method string          `json:"method"`
		Params struct {
			ID      string `json:"id"`
			Message struct {
				ContextID string `json:"contextId"`
			} `json:"message"`
		} `json:"params"`
	}
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	task := map[string]any{"id": call.Params.ID, "status": map[string]any{"state": v1alpha1.TaskStateWorking}}
	out := map[string]any{"jsonrpc": "2.0", "id": call.ID}
	switch call.Method {
	case "SendMessage":
		task["id"], task["contextId"] = fmt.Sprintf("open-%d", a.note("")), call.Params.Message.ContextID
		out["result"] = map[string]any{"task": task}
	case "GetTask":
		out["result"] = task
	default:
		out["error"] = map[string]any{"code": -32601, "message": "method not found"}
	}
	lab.Answer(w, out)
}
