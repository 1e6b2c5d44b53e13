// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

type object = map[string]any

// startScripted starts an agent whose task moves to the next of the given states with each message.
func (s scene) startScripted(name string, states ...object) {
	var mu sync.Mutex
	at := -1
	address := harness.StartRPCAgent(s.t, func(call harness.RPCCall) harness.RPCResponse {
		mu.Lock()
		defer mu.Unlock()

		switch call.Method {
		case harness.SendMessage:
			at = min(at+1, len(states)-1)
			return harness.RPCResponse{Result: object{"task": states[at]}}
		case "GetTask":
			return harness.RPCResponse{Result: states[at]}
		default:
			return harness.RPCResponse{Result: object{"tasks": []any{}}}
		}
	})

	s.Create(s.RemoteAgent(address).Endpoint(address).Named(name).Build())
}

// task returns a task with a status message. The keys of the metadata are the message's extensions.
func task(state, text string, metadata object, files ...object) object {
	message := object{
		"messageId": fmt.Sprint(state, len(text)),
		"role":      "ROLE_AGENT",
		"parts":     []object{{"text": text}},
		"metadata":  metadata,
	}
	for extension := range metadata {
		message["extensions"] = []string{extension}
	}

	task := object{"id": "t-1", "contextId": "c-1", "status": object{"state": "TASK_STATE_" + state, "message": message}}
	if files != nil {
		task["artifacts"] = []object{{"artifactId": "a-1", "parts": files}}
	}

	return task
}

// withSchema adds a data part with a flat JSON Schema to a question.
func withSchema(task object) object {
	message := task["status"].(object)["message"].(object)
	message["parts"] = append(message["parts"].([]object), object{"data": object{
		"type":     "object",
		"required": []string{"currency", "rate", "final"},
		"properties": object{
			"currency": object{"title": "Currency", "enum": []string{"CHF", "EUR", "USD"}},
			"rate":     object{"title": "Closing rate", "description": "Euros per unit", "type": "number"},
			"final":    object{"title": "Is this rate final?", "type": "boolean"},
			"source":   object{"type": "string"},
		},
	}})

	return task
}

// hostileText returns markup that tries to run scripts, to load from trapURL, and to cover other parts of the page.
func hostileText(t *testing.T, trapURL string) string {
	t.Helper()

	source, err := os.ReadFile("testdata/hostile.txt")
	if err != nil {
		t.Fatal(err)
	}

	return strings.ReplaceAll(string(source), "TRAP", trapURL) +
		"\u202egnp.exe Z" + strings.Repeat("\u030d", 300) + strings.Repeat("W", 500)
}

// hostileFiles returns file parts with dangerous names, types, sizes and links.
func hostileFiles(t *testing.T, attack, trapURL string) []object {
	t.Helper()

	svg := `<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"><image href="` + trapURL + `"/></svg>`
	var picture bytes.Buffer
	if err := png.Encode(&picture, image.NewGray(image.Rect(0, 0, 3000, 20))); err != nil {
		t.Fatal(err)
	}

	return []object{
		{"filename": "../../report.md", "text": attack + strings.Repeat("\n# Heading", 10000)},
		{"filename": "../page.html", "mediaType": "text/html", "text": attack},
		{"filename": "logo.svg", "mediaType": "image/svg+xml", "text": svg},
		{"filename": "fake.png", "mediaType": "image/png", "raw": []byte(svg)},
		{"filename": "wide.png", "raw": picture.Bytes()},
		{"filename": "table.csv", "text": "<script>alert(1)</script>\n<img src=x onerror=alert(1)>"},
		{"filename": "script", "url": "javascript:alert(1)"},
		{"filename": "remote.png", "mediaType": "image/png", "url": trapURL},
	}
}
