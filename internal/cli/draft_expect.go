// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// The limits of the schema of spec.expect. A manifest from --dry-run=client meets no API server that checks them.
const (
	maxExpectedTextLength = 256
	maxExpectedTools      = 16
	maxToolNameLength     = 128
)

// bindExpectation adds the flags for spec.expect.
func (d *draft) bindExpectation(c *cobra.Command) {
	f := c.Flags()
	f.Func("expect-text", "fail the job unless its main result contains `TEXT`", d.setExpectedText)
	f.Func("expect-data", "fail the job unless its result ends with an object that matches `JSON`", d.setExpectedData)
	f.Func("expect-tool", "fail the job unless the tool `NAME[=JSON]` succeeds, with a result that matches JSON",
		d.addExpectedTool)
	markFlagsRepeatable(f, "expect-tool")
}

// expectation returns spec.expect, which it creates if necessary.
func (d *draft) expectation() *v1alpha1.Expectation {
	if d.Spec.Expect == nil {
		d.Spec.Expect = &v1alpha1.Expectation{}
	}
	return d.Spec.Expect
}

func (d *draft) setExpectedText(text string) error {
	if isBlank(text) || !utf8.ValidString(text) || utf8.RuneCountInString(text) > maxExpectedTextLength {
		return fmt.Errorf("specify a text of 1 to %d characters in UTF-8", maxExpectedTextLength)
	}

	d.expectation().Text = text
	return nil
}

func (d *draft) setExpectedData(text string) error {
	pattern := parsePattern(text)
	if pattern == nil {
		return errors.New(`write a JSON object with at least one member, such as '{"done": true}'`)
	}

	d.expectation().Data = pattern
	return nil
}

func (d *draft) addExpectedTool(text string) error {
	name, response, hasPattern := strings.Cut(text, "=")
	pattern := parsePattern(response)
	isName := !isBlank(name) && !strings.Contains(name, "{") // a pattern without its = would pass for a name
	if !isName || (hasPattern && pattern == nil) {
		return errors.New(`write the tool's name, alone or with a JSON object that has at least one member, ` +
			`such as 'refund={"state": "refunded"}'. Any other result is matched as {"result": VALUE}`)
	}
	if utf8.RuneCountInString(name) > maxToolNameLength {
		return fmt.Errorf("specify a name of at most %d characters", maxToolNameLength)
	}

	expected := d.expectation()
	if len(expected.Tools) == maxExpectedTools {
		return fmt.Errorf("a job can expect at most %d results; keep only those that prove the work", maxExpectedTools)
	}

	expected.Tools = append(expected.Tools, v1alpha1.ExpectedTool{Name: name, Response: pattern})
	return nil
}

// parsePattern returns nil unless the text is a JSON object with a member. It removes white space, which the API server
// doesn't store, so that it doesn't count toward the size limit.
func parsePattern(text string) *apiextensionsv1.JSON {
	var compact bytes.Buffer
	if _, err := parseData(text); err != nil {
		return nil
	}
	if err := json.Compact(&compact, []byte(text)); err != nil || compact.String() == "{}" {
		return nil
	}

	return &apiextensionsv1.JSON{Raw: compact.Bytes()}
}
