// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

// progress shows the changes of Delegations.
type progress struct {
	// names selects the Delegations to show; all if empty.
	names      []string
	namespaces bool
	quiet      bool
	out        io.Writer
	terminal   Terminal
	painter    screen.Painter

	known map[types.NamespacedName]*v1alpha1.Delegation
	// printed is the last line written to a pipe for each Delegation.
	printed map[types.NamespacedName]string
	// deleted marks the entries of known that were deleted during the watch. Their last state still counts.
	deleted map[*v1alpha1.Delegation]bool
	forever bool
}

func (w *watchCommand) newProgress() progress {
	return progress{
		names: w.names, namespaces: w.selection.all, quiet: w.quiet, out: w.Out, terminal: w.terminal,
		painter: screen.Painter{Out: w.Out}, forever: w.forever, deleted: map[*v1alpha1.Delegation]bool{},
		known: map[types.NamespacedName]*v1alpha1.Delegation{}, printed: map[types.NamespacedName]string{},
	}
}

func (p *progress) isSelected(d *v1alpha1.Delegation) bool {
	return len(p.names) == 0 || slices.Contains(p.names, d.Name) || slices.Contains(p.names, retry.NameOriginal(d))
}

// replace takes a complete list. Delegations that it lacks count as deleted.
func (p *progress) replace(list []v1alpha1.Delegation) {
	there := map[types.NamespacedName]bool{}
	for i := range list {
		there[client.ObjectKeyFromObject(&list[i])] = true
	}
	for _, d := range p.all() {
		if !there[client.ObjectKeyFromObject(d)] {
			p.remove(d)
		}
	}
	for i := range list {
		p.note(&list[i])
	}
	p.flush()
}

func (p *progress) set(d *v1alpha1.Delegation) {
	p.note(d)
	p.flush()
}

func (p *progress) note(d *v1alpha1.Delegation) {
	if p.isSelected(d) {
		p.known[client.ObjectKeyFromObject(d)] = d
	}
}

// remove stops showing a deleted Delegation.
func (p *progress) remove(d *v1alpha1.Delegation) {
	key := client.ObjectKeyFromObject(d)
	last, ok := p.known[key]
	if !ok {
		return
	}
	if p.forever {
		delete(p.known, key)
	} else {
		p.deleted[last] = true
	}
	delete(p.printed, key)
	if _, _, live := p.terminal.Size(); !live && !p.quiet {
		_, _ = io.WriteString(p.out, key.Name+"  deleted\n")
	}
	p.flush()
}

// all returns the existing Delegations, the oldest first.
func (p *progress) all() []*v1alpha1.Delegation {
	return slices.DeleteFunc(p.sortKnown(), func(d *v1alpha1.Delegation) bool { return p.deleted[d] })
}

func (p *progress) sortKnown() []*v1alpha1.Delegation {
	out := slices.Collect(maps.Values(p.known))
	slices.SortFunc(out, func(a, b *v1alpha1.Delegation) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Name, b.Name))
	})
	return out
}

// listOutcomes returns the Delegations that decide the exit code, and the code of each. Of a Delegation that
// was retried, only the latest try counts.
func (p *progress) listOutcomes() (list []*v1alpha1.Delegation, codes []state.Code) {
	for _, d := range p.sortKnown() {
		find := func(name string) *v1alpha1.Delegation {
			return p.known[types.NamespacedName{Namespace: d.Namespace, Name: name}]
		}
		original := find(retry.NameOriginal(d))
		if original != nil && original != d {
			continue
		}
		latest := find(retry.NameTry(d.Name, d.Status.Retries))
		isRetrying := original != nil && !p.deleted[d] && !p.deleted[latest] && retry.IsPending(d, latest)
		d = cmp.Or(latest, d)
		code, isSettled := state.ExitCode(d)
		switch {
		case isRetrying:
			code = state.Timeout
		case p.deleted[d] && (!isSettled || code == state.Blocked):
			code = state.Error
		}
		list, codes = append(list, d), append(codes, code)
	}
	return list, codes
}

// flush prints the changes.
func (p *progress) flush() {
	if p.quiet {
		return
	}
	if p.paint() {
		return
	}
	for _, d := range p.all() {
		key, line := client.ObjectKeyFromObject(d), screen.Progress(d, p.namespaces)
		if p.printed[key] != line {
			p.printed[key] = line
			_, _ = io.WriteString(p.out, line+"\n")
		}
	}
}

// paint redraws all lines if the output is a terminal.
func (p *progress) paint() bool {
	columns, rows, ok := p.terminal.Size()
	if !ok {
		return false
	}
	var lines []string
	for _, d := range p.all() {
		lines = append(lines, screen.Live(d, p.namespaces, time.Now(), columns))
	}
	_ = p.painter.Paint(screen.Fit(lines, rows)) // a terminal that is gone ends the program by a signal
	return true
}

// tick updates the elapsed times.
func (p *progress) tick() {
	if !p.quiet {
		p.paint()
	}
}

func (p *progress) finish() { p.tick() }
