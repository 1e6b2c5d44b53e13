// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAResultInContentBlocksIsReadLikeAnyOther(t *testing.T) {
	const (
		paid  = `{"type":"text","text":"{\"state\":\"paid\"}"}`
		image = `{"type":"image","base64":"AA=="}`
	)

	runCheckCases(t, map[string]checkCase{
		"its JSON matches a pattern": {
			expect: `{"tools":[{"name":"pay","response":{"state":"paid"}}]}`,
			task:   history(jobMessage, reports("pay", `[`+paid+`]`)),
		},
		"an image beside the text changes nothing": {
			expect: `{"tools":[{"name":"pay","response":{"state":"paid"}}]}`,
			task:   history(jobMessage, reports("pay", `[`+image+`,`+paid+`]`)),
		},
		"each of several texts is searched": {
			expect: `{"tools":[{"name":"pay","text":"paid"}]}`,
			task:   history(jobMessage, reports("pay", `[{"type":"text","text":"Invoice 1"},`+paid+`]`)),
		},
		"a pattern can describe the blocks themselves": {
			expect: `{"tools":[{"name":"pay","response":{"result":[{"type":"text"}]}}]}`,
			task:   history(jobMessage, reports("pay", `[`+paid+`]`)),
		},
		"any other list has no text": {
			expect:    `{"tools":[{"name":"pay","text":"paid"}]}`,
			task:      history(jobMessage, reports("pay", `[`+paid+`,{"row":1}]`)),
			wantCause: "no result of the tool pay matches",
		},
	})
}

func TestAnErrorInContentBlocksIsAFailure(t *testing.T) {
	response := readRecording(t, "langgraph-0.16-blocks")

	failure := expect.Check(parseExpectation(t, `{"tools":[{"name":"pay"}]}`), response)

	assert.Contains(t, "failure", fmt.Sprint(failure), "no call of the tool pay has succeeded")
	assert.Equal(t, "tools", expect.CountTools(&v1alpha1.JobSpec{}, response), []v1alpha1.ToolStatus{{Name: "pay", Failed: 1}})
}
