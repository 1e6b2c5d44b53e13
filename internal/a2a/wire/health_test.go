// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"os"
	"regexp"
	"testing"
)

func TestEachCodeSaysWhatItProvesAboutHealth(t *testing.T) {
	source, err := os.ReadFile("codes.go")
	if err != nil {
		t.Fatal(err)
	}

	constants := regexp.MustCompile(`(Code\w+)(?: +Code)? += "(\w+)"`).FindAllStringSubmatch(string(source), -1)

	for _, constant := range constants {
		if _, found := healthByCode[constant[2]]; !found {
			t.Errorf("%s has no row in healthByCode", constant[1])
		}
	}
	if len(constants) != len(healthByCode) {
		t.Errorf("codes.go has %d codes; want one for each of the %d rows", len(constants), len(healthByCode))
	}
}
