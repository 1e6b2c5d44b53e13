// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFilesOfTheSameNameAreSentUnderTheirPaths(t *testing.T) {
	cases := map[string]struct{ paths, want []string }{
		"a unique name loses its folder": {
			paths: []string{"a/util.py", "b/main.py"},
			want:  []string{"util.py", "main.py"},
		},
		"only the namesakes keep theirs": {
			paths: []string{"src/a/util.py", "./src/b/util.py", "util.py", "src/main.py"},
			want:  []string{"src/a/util.py", "src/b/util.py", "util.py", "main.py"},
		},
		"the same file twice has no namesake": {
			paths: []string{"a/util.py", "./a/util.py"},
			want:  []string{"util.py", "util.py"},
		},
		"files elsewhere show only the folders that differ": {
			paths: []string{"/srv/app/a/util.py", "/srv/app/b/util.py"},
			want:  []string{"a/util.py", "b/util.py"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, path := range tc.paths {
				got = append(got, distinctFileName(path, tc.paths))
			}

			assert.Equal(t, "the names", got, tc.want)
		})
	}
}
