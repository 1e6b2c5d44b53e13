// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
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

// Usage instructions for the agent card, the help text and rejections.
const (
	howToSend = `Send the ledger and the bank statement as CSV: two parts with the file names ledger.csv and bank.csv, ` +
		`as text or as bytes, or one data part {"ledger": "...", "bank": "..."}.`
	usage = howToSend + ` Answer a question about an unusual adjustment with "approve" or "reject", followed by "by" ` +
		`and your name if you like, or with a data part {"approve": true, "by": "your name"}. ` +
		`For a revised report send a new message with the task's contextId, its id in referenceTaskIds and no taskId, ` +
		`and say what to leave out: "without the adjustment", "leave out bank fees", ` +
		`or a data part {"exclude": ["ADJ-1"]} with ids of rows or references. The tables need not be sent again.`
)

const (
	ledgerTable = "ledger"
	bankTable   = "bank"

	// maxExclusions limits the exclusions in a request, because each is compared with every row.
	maxExclusions = 100
)

var (
	tableNames = []string{ledgerTable, bankTable}
	groupNames = []string{"adjustment", "adjustments", "fee", "fees"}

	// exclusionPattern matches a clause such as "without X" or "leave X out".
	exclusionPattern = regexp.MustCompile(`(?i)\b(without|exclud(e|ing)|omit|leav(e|ing)\b[^.;\n]*\bout)\b[^.;\n]*`)
)

// request is the input of a task.
type request struct {
	// Tables maps each of tableNames to its CSV text.
	Tables map[string]string
	// Exclusions are the arguments for [finance.Report.Exclude].
	Exclusions []string
	// Decisions and Posted are inherited from the revised tasks, so that a revision neither asks nor posts again.
	Decisions map[string]finance.Decision
	Posted    []finance.Posting
}

// readRequest reads a task's first message. A message without tables is a revision, which inherits from the tasks
// that it references. Those may be revisions too, so the references are followed breadth-first.
func (e *executor) readRequest(ctx context.Context, task *a2a.Task) (*request, error) {
	req := &request{Decisions: map[string]finance.Decision{}}
	visited := map[a2a.TaskID]bool{}
	queue := []*a2a.Message{task.History[0]}

	for len(queue) > 0 {
		msg := queue[0]
		queue = queue[1:]

		tables, exclusions, err := parseParts(msg.Parts)
		if err != nil {
			return nil, err
		}

		req.Exclusions = append(req.Exclusions, exclusions...)
		if len(req.Tables) == 0 {
			req.Tables = tables
		}

		for _, id := range msg.ReferenceTasks {
			revised, err := e.referencedTask(ctx, id, task.ContextID)
			if err != nil {
				return nil, err
			}
			if visited[id] || len(tables) > 0 {
				continue
			}

			if err := e.inherit(ctx, req, revised); err != nil {
				return nil, err
			}
			visited[id] = true
			queue = append(queue, revised.History[0])
		}
	}

	if err := req.validate(); err != nil {
		return nil, err
	}

	return req, nil
}

// referencedTask returns a task that a message in the given context may revise.
func (e *executor) referencedTask(ctx context.Context, id a2a.TaskID, contextID string) (*a2a.Task, error) {
	stored, err := e.tasks.Get(ctx, id)
	revisable := err == nil && stored.Task.ContextID == contextID && stored.Task.Status.State.Terminal()
	if !revisable {
		return nil, rejectf("referenceTaskIds: %q is not a finished task with this message's contextId.", id)
	}

	return stored.Task, nil
}

// inherit adds the decisions and postings of a revised task to req.
func (e *executor) inherit(ctx context.Context, req *request, revised *a2a.Task) error {
	receipts, err := e.ledger.receipts(ctx, revised.ID)
	if err != nil {
		return err
	}

	for _, receipt := range receipts {
		req.Posted = append(req.Posted, receipt.Posting)
	}
	maps.Copy(req.Decisions, decisionsIn(revised.History))

	return nil
}

func (r *request) validate() error {
	for _, name := range tableNames {
		if _, ok := r.Tables[name]; !ok {
			return rejectf("missing input: no %s table in the message. %s", name, howToSend)
		}
	}

	if len(r.Exclusions) > maxExclusions {
		return rejectf("exclude: name at most %d rows.", maxExclusions)
	}

	return nil
}

func parseParts(parts []*a2a.Part) (tables map[string]string, exclusions []string, err error) {
	tables = map[string]string{}

	for _, part := range parts {
		for _, name := range tableNames {
			content, ok := tableIn(part, name)
			if !ok {
				continue
			}
			if _, exists := tables[name]; exists {
				return nil, nil, rejectf("more than one %s table in the message. %s", name, howToSend)
			}
			tables[name] = content
		}

		names, err := exclusionsIn(part)
		if err != nil {
			return nil, nil, err
		}
		exclusions = append(exclusions, names...)
	}

	return tables, exclusions, nil
}

// tableIn returns the named table if the part contains it, as a file or as a data field. It doesn't fetch URLs.
func tableIn(part *a2a.Part, name string) (string, bool) {
	filename := strings.ToLower(path.Base(part.Filename))
	if strings.HasPrefix(filename, name) && strings.HasSuffix(filename, ".csv") {
		return part.Text() + string(part.Raw()), part.URL() == ""
	}

	content, ok := dataField(part, name).(string)

	return content, ok
}

func exclusionsIn(part *a2a.Part) ([]string, error) {
	field := dataField(part, "exclude")
	list, isList := field.([]any)
	if field != nil && !isList {
		return nil, rejectf(`exclude: send a list, such as ["ADJ-1"].`)
	}

	var names []string
	for _, name := range list {
		names = append(names, fmt.Sprint(name))
	}
	if part.Filename == "" {
		names = append(names, exclusionsInText(part.Text())...)
	}

	return names, nil
}

func exclusionsInText(text string) []string {
	var names []string
	for _, clause := range exclusionPattern.FindAllString(text, -1) {
		for word := range strings.FieldsSeq(clause) {
			word = strings.Trim(word, `,:!?"'()`)

			isGroup := slices.Contains(groupNames, strings.ToLower(word))
			isIdentifier := strings.ContainsFunc(word, unicode.IsLetter) && strings.ContainsFunc(word, unicode.IsDigit)
			if isGroup || isIdentifier {
				names = append(names, word)
			}
		}
	}

	return names
}

// dataField returns a field of a data part, or nil if the part has no such field.
func dataField(part *a2a.Part, name string) any {
	data, _ := part.Data().(map[string]any)
	return data[name]
}

// directResponse returns the response to a message that needs no task, or "" if it needs one.
func directResponse(msg *a2a.Message) string {
	refersToTask := msg.TaskID != "" || len(msg.ReferenceTasks) > 0
	if refersToTask || len(msg.Parts) != 1 {
		return ""
	}

	switch strings.ToLower(strings.Trim(msg.Parts[0].Text(), " \n.?!")) {
	case "ping":
		return "pong"
	case "help":
		return usage
	default:
		return ""
	}
}
