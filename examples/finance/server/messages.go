// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/examples/finance"
)

// What the agent understands, for its card and its help text.
const (
	howToSend = `Send the ledger and the bank statement as CSV: two parts with the file names ledger.csv and bank.csv, ` +
		`as text or as bytes, or one data part {"ledger": "...", "bank": "..."}.`
	usage = howToSend + ` Answer a question about an unusual adjustment with "approve" or "reject", followed by "by" ` +
		`and your name if you like, or with a data part {"approve": true, "by": "your name"}. ` +
		`For a revised report send a new message with the task's contextId, its id in referenceTaskIds and no taskId, ` +
		`and say what to leave out: "without the adjustment", "leave out bank fees", ` +
		`or a data part {"exclude": ["ADJ-1"]} with ids of rows or references. The tables need not be sent again.`
)

// maxLeaveOut limits the names in a request, because each is compared with every row.
const maxLeaveOut = 100

// findDirectResponse returns the response to a message that needs no task, or "".
func findDirectResponse(msg *a2a.Message) string {
	if msg.TaskID != "" || len(msg.Parts) != 1 || len(msg.ReferenceTasks) > 0 {
		return ""
	}
	word := strings.ToLower(strings.Trim(msg.Parts[0].Text(), " \n.?!"))
	return map[string]string{"ping": "pong", "help": usage}[word]
}

// request is what a task works on.
type request struct {
	Tables   map[string]string // "ledger" and "bank", as CSV
	LeaveOut []string
	// Decisions and Posted come from the revised tasks. A revision neither asks nor posts these again.
	Decisions map[string]finance.Decision
	Posted    []finance.Posting
}

// readRequest reads a task's first message. A message without tables inherits from the tasks that it refers to.
func (e *executor) readRequest(ctx context.Context, task *a2a.Task) (*request, error) {
	r := &request{Decisions: map[string]finance.Decision{}}
	isRead := map[a2a.TaskID]bool{}
	for queue := []*a2a.Message{task.History[0]}; len(queue) > 0; queue = queue[1:] {
		tables, leaveOut, err := parseParts(queue[0].Parts)
		if err != nil {
			return nil, err
		}
		r.LeaveOut = append(r.LeaveOut, leaveOut...)
		if len(r.Tables) == 0 {
			r.Tables = tables
		}
		for _, id := range queue[0].ReferenceTasks {
			stored, err := e.tasks.Get(ctx, id)
			if err != nil || stored.Task.ContextID != task.ContextID || !stored.Task.Status.State.Terminal() {
				return nil, rejectf("referenceTaskIds: %q is not a finished task with this message's contextId.", id)
			}
			if isRead[id] || len(tables) > 0 {
				continue
			}
			isRead[id] = true
			queue = append(queue, stored.Task.History[0])
			maps.Copy(r.Decisions, readDecisions(stored.Task.History))
			receipts, err := e.ledger.listReceipts(ctx, id)
			if err != nil {
				return nil, err
			}
			for _, receipt := range receipts {
				r.Posted = append(r.Posted, receipt.Posting)
			}
		}
	}
	for _, name := range tableNames {
		if _, ok := r.Tables[name]; !ok {
			return nil, rejectf("missing input: no %s table in the message. %s", name, howToSend)
		}
	}
	if len(r.LeaveOut) > maxLeaveOut {
		return nil, rejectf("exclude: name at most %d rows.", maxLeaveOut)
	}
	return r, nil
}

var tableNames = []string{"ledger", "bank"}

// parseParts returns a message's tables and the names of what to leave out. It doesn't follow links.
func parseParts(parts []*a2a.Part) (tables map[string]string, leaveOut []string, err error) {
	tables = map[string]string{}
	for _, part := range parts {
		data, _ := part.Data().(map[string]any)
		for _, name := range tableNames {
			content, isTable := data[name].(string)
			if isFile, _ := path.Match(name+"*.csv", strings.ToLower(path.Base(part.Filename))); isFile {
				content, isTable = part.Text()+string(part.Raw()), part.URL() == ""
			}
			if !isTable {
				continue
			}
			if _, exists := tables[name]; exists {
				return nil, nil, rejectf("more than one %s table in the message. %s", name, howToSend)
			}
			tables[name] = content
		}
		names, isList := data["exclude"].([]any)
		if !isList && data["exclude"] != nil {
			return nil, nil, rejectf(`exclude: send a list, such as ["ADJ-1"].`)
		}
		for _, name := range names {
			leaveOut = append(leaveOut, fmt.Sprint(name))
		}
		if part.Filename == "" {
			leaveOut = append(leaveOut, parseLeaveOut(part.Text())...)
		}
	}
	return tables, leaveOut, nil
}

var leaveOutPattern = regexp.MustCompile(`(?i)\b(without|exclud(e|ing)|omit|leav(e|ing)\b[^.;\n]*\bout)\b[^.;\n]*`)

// parseLeaveOut reads "without X" and "leave out X". A word with letters and digits counts as an id or a reference.
func parseLeaveOut(text string) (names []string) {
	for word := range strings.FieldsSeq(strings.Join(leaveOutPattern.FindAllString(text, -1), " ")) {
		word = strings.Trim(word, `,:!?"'()`)
		isGroup := slices.Contains([]string{"adjustment", "adjustments", "fee", "fees"}, strings.ToLower(word))
		if isGroup || strings.ContainsFunc(word, unicode.IsLetter) && strings.ContainsFunc(word, unicode.IsDigit) {
			names = append(names, word)
		}
	}
	return names
}

// entryKey is the key in a question's metadata that names the ledger entry.
const entryKey = "entryId"

// askAbout asks for a decision on an unusual adjustment.
func askAbout(task *a2a.Task, e finance.Row) error {
	text := fmt.Sprintf("The posting %.120s of %s on account %.120s (%.120s, reference %.120s) is an unusual adjustment "+
		`of %s. Approve it? Answer "approve" or "reject", as text or as data: {"approve": true, "by": "your name"}.`,
		e.ID, e.Day(), e.Account, e.Description, cmp.Or(e.Reference, "none"), e.Amount)
	if slices.ContainsFunc(task.History, func(m *a2a.Message) bool { return m.Metadata[entryKey] == e.ID }) {
		text = "The answer was not understood. " + text
	}
	return &ending{state: a2a.TaskStateInputRequired, text: text, metadata: map[string]any{entryKey: e.ID}}
}

// readDecisions pairs each question in a history with the reply that follows it.
func readDecisions(history []*a2a.Message) map[string]finance.Decision {
	decisions := map[string]finance.Decision{}
	for i, reply := range history[1:] {
		id, isQuestion := history[i].Metadata[entryKey].(string)
		if decision, ok := parseReply(reply); ok && isQuestion && reply.Role == a2a.MessageRoleUser {
			decisions[id] = decision
		}
	}
	return decisions
}

// replyPattern is strict, so that "I can't approve this" approves nothing.
var replyPattern = regexp.MustCompile(`(?i)^\s*(?:(approved?)|reject(?:ed)?)(?:\s*,?\s+by\s+(\S.*?))?[\s.!]*$`)

// parseReply reads a decision. Data outweighs text, which may then be a comment. Conflicting parts decide nothing.
func parseReply(reply *a2a.Message) (finance.Decision, bool) {
	var found, inText []finance.Decision
	hasComment := false
	for _, part := range reply.Parts {
		data, _ := part.Data().(map[string]any)
		if isApproved, ok := data["approve"].(bool); ok {
			by, _ := data["by"].(string)
			found = append(found, finance.Decision{Approved: isApproved, By: by})
		} else if match := replyPattern.FindStringSubmatch(part.Text()); match != nil {
			inText = append(inText, finance.Decision{Approved: match[1] != "", By: match[2]})
		} else if part.Text() != "" {
			hasComment = true
		}
	}
	if len(found) == 0 && !hasComment {
		found = inText
	}
	conflicts := func(d finance.Decision) bool { return d.Approved != found[0].Approved }
	if len(found) == 0 || slices.ContainsFunc(found, conflicts) {
		return finance.Decision{}, false
	}
	found[0].By = fmt.Sprintf("%.120s", cmp.Or(found[0].By, "the sender of "+reply.ID))
	return found[0], true
}
