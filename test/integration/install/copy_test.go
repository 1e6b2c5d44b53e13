// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// These names are longer than ours, and sort after the other imports and requirements from GitHub.
const rename = "make rename DOMAIN=workflows.some-long-company-name.example ORG=zz-some-long-organization-name"

// copyCheckout copies what Git doesn't ignore, and links the control plane, Python and the tools. It leaves out the
// tools from hack/tools, because renaming their modules makes them out of date.
const copyCheckout = `
git -C "$ROOT" ls-files -z --cached --others --exclude-standard | tar -C "$ROOT" --null --files-from - --ignore-failed-read -c | tar -x
git init --quiet
git config user.name Owner
git config user.email owner@example.com
git config commit.gpgSign false
git add --all
git commit --quiet --message Copy

mkdir -p bin/tools
ln -s "$ROOT"/bin/{k8s,conda-forge-python} bin/
ln -s "$ROOT"/bin/tools/{.pin-*,*} bin/tools/
rm -f bin/tools/{controller-gen,crd-ref-docs}
`

// TestPreparedCopy follows docs/contributing/releasing.md on a copy of the checkout, up to a release candidate.
func TestPreparedCopy(t *testing.T) {
	if *releaseGo == "" {
		t.Skip("run make test-release")
	}

	dir := t.TempDir()
	run := func(t *testing.T, script string) string {
		t.Helper()
		// The variables of the make that runs this test must not reach the copy's.
		return runShell(t, dir, "unset MAKEFLAGS TEST_FLAGS\n"+script, "ROOT="+harness.Root(t))
	}

	run(t, copyCheckout)
	tag := run(t, `awk '/^## / { print "v" $2; exit }' CHANGELOG.md`)
	candidate := tag + "-rc.1"
	prepare := "make prepare-release TAG=" + candidate

	run(t, rename+"\ngit commit --all --allow-empty --message Rename")
	run(t, prepare+"\ngit commit --all --allow-empty --message Prepare")

	t.Run("no placeholder and no notice is left", func(t *testing.T) {
		const names = `delegation[-.\\]+dev`
		const notices = `(no release|not released) yet`
		// Only the pages and the sample that build from source may name an image of one's own.
		const ownImage = `(example\.com|localhost)/delegation-operator|IMAGE:dev|image\.tag=dev`
		const fromSource = `':!docs/install.md' ':!docs/contributing' ':!docs/guides/deploy-an-agent.md' ':!examples/python-adk/deploy'`

		found := run(t, `git grep -niE '`+names+`' || true
			git ls-files | grep -E '`+names+`' || true
			git grep -niE '`+notices+`' -- ':!hack/prepare-release.sh' || true
			git grep -nE '`+ownImage+`' -- '*.md' examples `+fromSource+` || true`)

		assert.Equal(t, "the leftovers", found, "")
	})

	t.Run("repeating the commands changes nothing", func(t *testing.T) {
		defer run(t, "git reset --hard")

		run(t, rename+"\n"+prepare)

		assert.Equal(t, "the changed files", run(t, "git status --porcelain"), "")
	})

	t.Run("the release replaces its candidate everywhere", func(t *testing.T) {
		defer run(t, "git reset --hard")

		run(t, "make prepare-release TAG="+tag)

		pythonCandidate := tag[1:] + "rc1"
		found := run(t, "git grep -nF -e "+candidate[1:]+" -e "+pythonCandidate+" -- ':!docs/contributing/releasing.md' || true")
		assert.Equal(t, "the lines with the candidate's version", found, "")
	})

	const runInstallTest = "make build\ngo -C test/integration/install test -vet=off -count=1 -timeout=60m -v -run "
	checks := []struct{ name, script string }{
		{"verify", "make verify"},
		{"test", "make test CI=false"}, // the short run, as on a contributor's machine
		{"lint", "make lint"},
		{"documented commands", runInstallTest + "TestTheDocumentedCommands"},
		{"release", runInstallTest + "TestRelease -release=" + *releaseGo},
	}
	for _, check := range checks {
		t.Run(check.name, func(t *testing.T) {
			t.Log(run(t, check.script))
		})
	}
}
