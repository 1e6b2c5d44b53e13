// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"testing"
)

// flow is one thing that a user does. play returns the outcome.
type flow struct {
	name string
	play func(t *testing.T, b *bench) string
	want string
	// behindProxy is the expected outcome behind the proxy, if it differs.
	behindProxy string
	// exceptions has the expected outcomes for SDKs that differ.
	exceptions map[Kind]exception
}

// exception is an outcome that differs from that of other agents.
type exception struct {
	want string
	// why becomes a footnote of the table in the docs.
	why string
}

var flows = []*flow{
	{name: "send", play: send("complete", "42"), want: "Completed"},
	{name: "slow", play: send("work 700", "42"), want: "Completed"},
	{name: "artifact in chunks", play: send("stream 3", "chunk 1\nchunk 2\nchunk 3\n"), want: "Completed"},
	{name: "refuse", play: refuse, want: "Rejected"},
	{name: "direct reply", play: directReply, want: "Completed"},
	{name: "question, answer", play: questionAndAnswer, want: "Completed; Completed"},
	{name: "refine", play: refine, want: "Completed; Completed"},
	{name: "cancel", play: cancelTask, want: "Canceled"},
	{
		name:        "lost response",
		play:        lostResponse,
		want:        "Completed by Lookup",
		behindProxy: "Completed by Replay",
		exceptions: map[Kind]exception{JSv0: {
			want: "Unknown",
			why:  "A2A 0.3 has no ListTasks over JSON-RPC, so the operator can't look the task up. It doesn't resend.",
		}},
	},
	{name: "lost answer", play: lostAnswer, want: "Completed; Completed by Lookup"},
	{name: "stream", play: byStream, want: "Completed"},
	{name: "push", play: byPush, want: "Completed"},
	{name: "neither", play: withoutHints, want: "not seen"},
	{
		name: "throw",
		play: throw,
		want: "Failed",
		exceptions: map[Kind]exception{Go: {
			want: "Unknown",
			why:  "The Go SDK answers with an internal error, behind which there may be a task. There is none, and nothing shows that.",
		}},
	},
}

// TestFlowsWithAgentsOfOtherSDKs plays each flow with each agent, and compares the outcomes with the table of
// docs/contributing/sdks.md. The agents don't deduplicate, so each message must reach them only once, whatever is lost.
// Behind a proxy, whose card declares deduplication, the operator resends a message whose response was lost.
func TestFlowsWithAgentsOfOtherSDKs(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager(pushFlags(t)...)
	outcomes := newMatrix()

	// The groups "agent" and "flow" return when their parallel subtests have finished.
	t.Run("agent", func(t *testing.T) {
		for _, c := range columns {
			t.Run(c.id(), func(t *testing.T) {
				t.Parallel()
				b := newBench(t, s, c)

				t.Run("flow", func(t *testing.T) { b.playAll(t, outcomes) })
			})
		}
	})

	outcomes.compare(t, "contributing/sdks.md", len(flows)*len(columns), outcomes.sdkTable)
}

func (b *bench) playAll(t *testing.T, outcomes *matrix) {
	for _, f := range flows {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			outcome := "broken" // if the flow stops the test
			defer func() { outcomes.add(f.name, b.column.name, outcome) }()

			outcome = f.play(t, b.in(t))

			if want := f.wanted(b.column); outcome != want {
				t.Errorf("outcome %q; want %q", outcome, want)
			}
		})
	}
}

// findException returns how a column's SDK differs. An outcome behind the proxy is the same for all SDKs.
func (f *flow) findException(c *column) (exception, bool) {
	e, differs := f.exceptions[c.kind]
	return e, differs && (!c.proxied || f.behindProxy == "")
}

// wanted returns the expected outcome for a column.
func (f *flow) wanted(c *column) string {
	if other, differs := f.findException(c); differs {
		return other.want
	}
	if c.proxied && f.behindProxy != "" {
		return f.behindProxy
	}
	return f.want
}
