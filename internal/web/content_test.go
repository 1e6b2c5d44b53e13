// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRawToolCallIsHiddenOnlyIfTheRequestShowsIt(t *testing.T) {
	const request = `[{"id":"a","name":"adk_request_confirmation",
		"args":{"originalFunctionCall":{"name":"refund","args":{"order":31,"all":true}}}}]`

	files := dropRepeatedCalls([]file{
		{Name: "adk-confirmation.json", Internal: true, content: []byte(request)},
		{Name: "tool-call.json", content: []byte(`{"id":"b","name":"refund","args":{"all": true, "order": 31}}`)},
		{Name: "tool-call-2.json", content: []byte(`{"id":"c","name":"refund","args":{"all":true,"order":32}}`)},
	})

	if len(files) != 2 || files[1].Name != "tool-call-2.json" {
		t.Errorf("got %+v, want the request and the second call", files)
	}
}

func TestJobWithOnlyFilesIsTitledByItsName(t *testing.T) {
	content := "a,b"
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: "september"}}
	d.Spec.Message.Parts = compose.AppendPart(nil, v1alpha1.Part{Filename: "ledger.csv", Text: &content})

	if got := jobTitle(d); got != d.Name {
		t.Errorf("the title is %q, want %q", got, d.Name)
	}
}

func TestCSVWithAnExcessCellIsNotShownAsATable(t *testing.T) {
	ragged := file{Name: "a.csv", content: []byte("payee\nACME,MALLORY\n")}

	if rows := ragged.Table(); rows != nil {
		t.Errorf("the table is %q, want none", rows)
	}
}

func TestByteOrderMarkOfACSVIsNoPartOfItsFirstCell(t *testing.T) {
	fromExcel := file{Name: "a.csv", content: []byte("\ufeffpayee\nACME\n")}

	if got := fromExcel.Table()[0][0]; got != "payee" {
		t.Errorf("the first cell is %q, want payee", got)
	}
}

func TestRepeatedJSONKeyIsShownTwice(t *testing.T) {
	ambiguous := file{Name: "a.json", content: []byte(`{"pay":5,"pay":900}`)}

	if text := ambiguous.Text(); strings.Count(text, "pay") != 2 {
		t.Errorf("the text is %s, want both keys", text)
	}
}

func TestCSVWithSemicolonsKeepsItsDecimalCommas(t *testing.T) {
	german := file{Name: "a.csv", content: []byte("Name;Betrag\nMüller;12,50\n")}

	assert.Equal(t, "the row", german.Table()[1], []string{"Müller", "12,50"})
}

func TestPDFIsNoTextEvenIfItIsASCII(t *testing.T) {
	pdf := file{Name: "a.pdf", content: []byte("%PDF-1.4\n1 0 obj\n")}

	assert.Equal(t, "the text", pdf.Text(), "")
}
