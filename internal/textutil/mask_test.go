// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestMaskCredentials(t *testing.T) {
	for text, want := range map[string]string{
		`migrate {"password":"a \"b\" c","user":"anna"}`: `migrate {"password":***,"user":"anna"}`,
		`{'db_password': 'a b'}`:                         `{'db_password': ***}`,
		`"{\"apiKey\": \"abc\"}"`:                        `"{\"apiKey\": ***}"`,
		`{"X-Api-Key": "cut off…`:                        `{"X-Api-Key": ***`,
		`login(token=abc, user=anna)`:                    `login(token=***, user=anna)`,
		`https://example.com/?access_token=abc&page=2`:   `https://example.com/?access_token=***&page=2`,
		`psql --password hunter2 shop`:                   `psql --password *** shop`,
		`-H 'Authorization: Bearer abc-123456'`:          `-H 'Authorization: Bearer ***'`,
		`[{"name": "DB_PASSWORD", "value": "a b"}]`:      `[{"name": "DB_PASSWORD", "value": ***}]`,
		`"{\"name\":\"API_KEY\",\"value\":\"abc\"}"`:     `"{\"name\":\"API_KEY\",\"value\":***}"`,
		"- name: DB_PASSWORD\n  value: abc":              "- name: DB_PASSWORD\n  value: ***",
		"user: anna\n  api_key: abc":                     "user: anna\n  api_key: ***",
		`Log in with password: hunter2 now?`:             `Log in with password: *** now?`,
		`postgres://app:p@ss@db.example/shop`:            `postgres://app:***@db.example/shop`,
	} {
		assert.Same(t, text, MaskCredentials(text), want)
	}
}

func TestMaskCredentialsKeepsOtherTexts(t *testing.T) {
	for _, text := range []string{
		`the agent refuses the bearer token: correct key "token" of Secret "bank"`,
		`{"name": "REPLICAS", "value": "3"}`,
		`{"max_tokens": 500, "secretary": "Anna"}`,
		`https://example.com:8443/users/anna@example.com`,
	} {
		assert.Same(t, text, MaskCredentials(text), text)
	}
}
