// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file turns the fields of an agent's form into HTML controls, and their input back into values. Fields and
// choices are identified by position, because their names are sanitized for display.

var (
	// inputTypes maps the formats of JSON Schema to the HTML controls that submit them.
	inputTypes = map[string]string{"date": "date", "email": "email", "uri": "url"}
	// booleanTitles are the titles of a boolean's choices.
	booleanTitles = map[string]string{"true": "Yes", "false": "No"}
)

// control is a field as the form shows it.
type control struct {
	forms.Field
	// ID is the control's name in the HTML form.
	ID string
	// InputType is empty for a text area, and for a field with Options.
	InputType string
	Options   []option
	Value     string
	Hint      string
	// Enforced is true if the browser may insist on a value, because no answer does without it.
	Enforced bool
	// Lenient is true if the browser must let any value pass, because a rejection does without it.
	Lenient bool
	// Problem says what is wrong with the input that the user has just posted.
	Problem string
}

type option struct {
	Title   string
	Checked bool
}

func controlID(position int) string {
	return "field" + strconv.Itoa(position)
}

// listControls returns a question's controls, with the input of the refused form, if there is one.
func listControls(q *compose.Question, posted url.Values) []control {
	answer := forms.Answer{Decision: forms.Decision(posted.Get("choice")), Values: fieldValues(q, posted)}

	var controls []control
	for i, field := range q.Fields {
		c := control{
			Field:     field,
			ID:        controlID(i),
			InputType: inputType(field),
			Options:   listOptions(field, posted[controlID(i)]),
			Value:     posted.Get(controlID(i)),
			Hint:      strings.Join(field.Hints(), ", "),
			Enforced:  field.Required && !canReject(q),
			Lenient:   canReject(q),
		}
		if posted.Get("digest") == q.Digest && !q.Untyped() {
			c.Problem = compose.FieldProblem(answer, field)
		}

		// A rejection would record a default under the user's name.
		takesDefault := !canReject(q) && !field.Multiple
		if takesDefault && !posted.Has(c.ID) {
			c.Value = field.Keyword("default")
		}
		controls = append(controls, c)
	}

	return controls
}

func inputType(field forms.Field) string {
	if field.Multiple || len(field.Choices) > 0 {
		return ""
	}
	if isNumeric(field) {
		return "number"
	}
	return inputTypes[field.Keyword("format")]
}

func isNumeric(field forms.Field) bool {
	return field.Type == "number" || field.Type == "integer"
}

// listOptions checks only what the user has chosen. A default may be a choice that can't be taken back.
func listOptions(field forms.Field, chosen []string) []option {
	titles := field.ChoiceTitles()
	if field.Type == "boolean" {
		titles = booleanTitles
	}

	var options []option
	for i, choice := range field.Choices {
		checked := slices.Contains(chosen, strconv.Itoa(i))
		options = append(options, option{Title: cmp.Or(titles[choice], choice), Checked: checked})
	}
	return options
}

// fieldValues returns the submitted values by field name.
func fieldValues(q *compose.Question, form url.Values) map[string][]string {
	values := map[string][]string{}
	for i, field := range q.Fields {
		for _, input := range form[controlID(i)] {
			values[field.Name] = append(values[field.Name], parseField(field, withUnixLineEnds(input))...)
		}
	}
	return values
}

// checkFields returns an error that names each wrong field. A rejection drops their values instead.
func checkFields(q *compose.Question, answer forms.Answer) error {
	var wrong []string
	for _, field := range q.Fields {
		if compose.FieldProblem(answer, field) == "" {
			continue
		}

		if answer.Decision == forms.Reject {
			delete(answer.Values, field.Name)
		} else {
			wrong = append(wrong, "“"+cmp.Or(field.Title, field.Label, field.Name)+"”")
		}
	}

	if len(wrong) == 0 {
		return nil
	}
	return errors.New("correct " + strings.Join(wrong, ", "))
}

// formOf returns the input with which a reply was made, without its decision.
func formOf(q *compose.Question, reply *v1alpha1.Delegation) url.Values {
	form := url.Values{"text": {enteredText(reply)}}

	parts := reply.Spec.Message.Parts
	at := slices.IndexFunc(parts, forms.HasData)
	if at < 0 {
		return form
	}

	entered := frameworks.EnteredValue(gjson.ParseBytes(parts[at].Data.Raw))
	for i, field := range q.Fields {
		value := entered.Get(gjson.Escape(field.Name))
		if !entered.IsObject() && len(q.Fields) == 1 {
			value = entered
		}
		if value.Exists() {
			form[controlID(i)] = formatField(field, value)
		}
	}
	return form
}

// enteredText returns what the user typed beside the decision and the fields.
func enteredText(reply *v1alpha1.Delegation) string {
	if state.FormData(reply) != "" {
		return "" // any text only repeats the data
	}

	texts := forms.InlineTexts(reply.Spec.Message.Parts)
	if len(texts) > 0 && forms.ParseDecision(texts[0]) != "" {
		texts = texts[1:]
	}
	return strings.TrimSpace(forms.JoinLines(texts))
}

// formatField is the inverse of parseField.
func formatField(field forms.Field, value gjson.Result) []string {
	var inputs []string
	for _, item := range value.Array() { // any other value is its only item
		text := item.String()
		if at := slices.Index(field.Choices, text); at >= 0 {
			text = strconv.Itoa(at)
		}
		inputs = append(inputs, text)
	}

	if len(field.Choices) > 0 {
		return inputs
	}
	return []string{strings.Join(inputs, "\n")}
}

func parseField(field forms.Field, input string) []string {
	at, err := strconv.Atoi(input)
	isChoice := err == nil && at >= 0 && at < len(field.Choices)
	if isChoice {
		return []string{field.Choices[at]}
	}

	values := []string{input}
	if field.Multiple {
		values = strings.Split(input, "\n")
	}

	if isNumeric(field) {
		for i, value := range values {
			values[i] = toJSONNumber(value)
		}
	}
	return values
}

// toJSONNumber rewrites a number that HTML allows and JSON doesn't, such as .5 or 007. Other text is unchanged.
func toJSONNumber(text string) string {
	number, err := strconv.ParseFloat(text, 64)
	if err != nil || json.Valid([]byte(text)) {
		return text
	}
	return strconv.FormatFloat(number, 'f', -1, 64)
}

// withUnixLineEnds undoes the conversion that a browser applies to a form's texts.
func withUnixLineEnds(text string) string {
	return strings.ReplaceAll(text, "\r\n", "\n")
}
