// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import "testing"

func TestOnlyAPlainConfirmationIsDescribedInWords(t *testing.T) {
	const start = `{"id":"a","name":"adk_request_confirmation","response":{"confirmed":`
	const yes, no = start + "true}}", start + "false}}"
	for data, want := range map[string]string{
		yes: "approved", no + " " + no: "rejected",
		no + " " + yes: "", no + " " + start: "", start + `true,"payload":{"amount":900}}}`: "", "": "",
	} {
		if got := ConfirmationSummary(data); got != want {
			t.Errorf("%s: got %q, want %q", data, got, want)
		}
	}
}
