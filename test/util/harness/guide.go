// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"testing"
)

// These sections of the how-to guides need a bucket, the notifier or real pods, whose suites run them.
const (
	LargeResultGuide  = "Send a large document and get a large result"
	ConfidentialGuide = "Keep a prompt and its result confidential"
	ChannelGuide      = "Post the nightly report to a channel"
	SidecarGuide      = "Add the sidecar"
	PythonAgentGuide  = "Deploy the tutorial's agent"
	CertificateGuide  = "Require a client certificate"
)

// guideNamespace is the namespace that the guides use in their examples.
const guideNamespace = "accounting"

var manifestName = regexp.MustCompile(`^# (\S+\.yaml)\n`)

// MCPGuidePage needs Python, so make interop-python follows it.
const MCPGuidePage = "docs/guides/mcp.md"

// ReadGuides returns all sections of the other how-to guides that have code.
func ReadGuides(t testing.TB) (sections []Section) {
	t.Helper()
	pages, err := fs.Glob(os.DirFS(Root(t)), "docs/guides/*.md")
	must(t, err)

	for _, page := range pages {
		if page != MCPGuidePage {
			sections = append(sections, ReadSections(t, page)...)
		}
	}
	return sections
}

// ReadGuide returns the code blocks of one section of the how-to guides.
func ReadGuide(t testing.TB, title string) []Block {
	t.Helper()
	for _, section := range ReadGuides(t) {
		if section.Title == title {
			return section.Blocks
		}
	}

	t.Fatalf("no guide has a section %q with code", title)
	return nil
}

// PrepareGuide provides what docs/guides/README.md assumes: the namespace, the sample data, and the agent finance on
// port 8101. A manager must be running.
func (term *Terminal) PrepareGuide() {
	term.t.Helper()
	term.Script(`cp config/samples/data/*.csv .
		export KUBECONFIG=$PWD/.local/kubeconfig PATH=$PWD/bin:$PWD/bin/k8s:$PATH
		finance-agent --listen 127.0.0.1:8101 --approval=false &>finance.log &
		kubectl create namespace accounting
		kubectl config set-context --current --namespace accounting
		kubectl create configmap september --from-file ledger.csv --from-file bank.csv
		kubectl delegation agent add finance http://127.0.0.1:8101`)
}

// Script runs a test's own commands as if they were on the page.
func (term *Terminal) Script(commands string) {
	term.t.Helper()
	if commands != "" {
		term.Run(Block{Language: "sh", Code: commands + "\n"})
	}
}

// Follow is like Run, but saves each manifest that begins with a comment such as "# job.yaml" under that name.
func (term *Terminal) Follow(blocks ...Block) {
	term.t.Helper()
	for _, block := range blocks {
		if name := manifestName.FindStringSubmatch(block.Code); name != nil {
			term.Script(fmt.Sprintf("cat >%s <<'EOF'\n%sEOF", name[1], block.Code))
			continue
		}
		term.Run(block)
	}
}
