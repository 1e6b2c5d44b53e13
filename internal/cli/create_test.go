// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

func TestCreateBuildsManifestWithoutCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("KUBECONFIG", "empty.txt")
	for name, content := range map[string]string{
		"ledger.csv": "1,2", "raw.pdf": "\xff\xfe", "plain.pdf": "%PDF-1.7", "empty.txt": "", "large.txt": strings.Repeat("x", 256<<10+1),
		"large.bin": strings.Repeat("\xff", 1<<20), "huge.txt": strings.Repeat("x", 1<<20+1), "tags.txt": strings.Repeat("<", 50<<10),
		"little.csv": "\xff\xfe5\x00\xac\x20", "big": "\xfe\xff\x005\x20\xac", "latin": "Stra\xdfe",
		"utf32.txt": "\xff\xfe\x00\x005\x00\x00\x00",
		"grows.txt": "\xff\xfe" + strings.Repeat("\xac\x20", 400<<10),
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		flags string
		code  int
		want  string
	}{
		{`--text one --data {"a":1} --text two`, 0, `[{"text":"one"},{"data":{"a":1}},{"text":"two"}]`},
		{"--file ./ledger.csv", 0, `[{"text":"File ledger.csv:"},{"filename":"ledger.csv","mediaType":"text/csv","text":"1,2"}]`},
		{"--from-artifact first/report.md", 0, `[{"text":"File report.md:"},{"valueFrom":`},
		{`--part {"text":"1,2","filename":"a.csv","metadata":{"k":1}}`, 0, `[{"filename":"a.csv","metadata":{"k":1},"text":"1,2"}]`},
		{`--part {"txet":"a"}`, 1, "spec.message.parts"},
		{"--file raw.pdf", 0, `[{"filename":"raw.pdf","mediaType":"application/pdf","raw":"//4="}]`},
		{"--file little.csv", 0, `"mediaType":"text/csv","text":"5€"`},
		{"--file big", 0, `"text":"5€"`},
		{"--file latin", 0, "warning: latin isn't UTF-8"},
		{"--file utf32.txt", 0, "warning: utf32.txt isn't UTF-8"},
		{"--file grows.txt", 1, "1 MiB as UTF-8"},
		{"--file plain.pdf", 0, `"raw":"JVBERi0xLjc="`},
		{
			"--from-configmap c/bank.json",
			0,
			`[{"text":"File bank.json:"},{"filename":"bank.json","mediaType":"application/json",` +
				`"valueFrom":{"configMapKeyRef":{"key":"bank.json","name":"c"}}}`,
		},
		{"--from-secret s/token", 0, `[{"valueFrom":{"secretKeyRef":{"key":"token","name":"s"}}}]`},
		{`--text a --metadata {"k":1} --extension u`, 0, `"extensions":["u"],"metadata":{"k":1}`},
		{`--data {"n":9223372036854775807}`, 0, `"data":{"n":9`},
		{"--text a --agent books/finance", 0, `"agentRef":{"name":"finance"}`},
		{"--text a --agent shared/finance", 0, `"agentRef":{"name":"finance","namespace":"shared"}`},
		{"--text \xff", 1, "UTF-8"},
		{"--data {\"a\":\"\xff\"}", 1, "UTF-8"},
		{"--text a --metadata null", 1, "JSON object"},
		{
			"--file large.txt",
			0,
			`[{"text":"File large.txt:"},` +
				`{"filename":"large.txt","mediaType":"text/plain","valueFrom":{"configMapKeyRef":{"key":"content","name":"x-file-`,
		},
		{"--file large.bin", 0, `"parts":[{"filename":"large.bin",`},
		{"--file tags.txt --file tags.txt", 0, `"},{"text":"File tags.txt:"},{"filename":"tags.txt","mediaType":"text/plain","valueFrom":`},
		{"--file huge.txt", 1, "object storage, and use --url"},
		{"--text a" + strings.Repeat(" --file large.bin", 8), 1, "send a url part"},
		{
			"--url https://example.com/a/q%203.csv?signature=b.pdf",
			0,
			`[{"text":"File q 3.csv:"},{"filename":"q 3.csv","mediaType":"text/csv","url":"https://example.com/a/q%203.csv?signature=b.pdf"}]`,
		},
		{"--url s3://books/scan.pdf", 0, `[{"filename":"scan.pdf","mediaType":"application/pdf","url":"s3://books/scan.pdf"}]`},
		{"--url https://example.com", 0, `[{"url":"https://example.com"}]`},
		{"--url ledger.csv", 1, "local file with --file"},
		{"--file empty.txt", 1, "is empty"},
		{"--file missing", 1, "no such file"},
		{"--from-secret s", 1, "NAME/KEY"},
		{`--data {"a":[{"wei":98765432109876543210}]}`, 1, "data.a[0].wei is 98765432109876543210, and the API server rounds"},
		{`--text a --metadata {"rate":1.0012345678901234567}`, 1, "metadata.rate is 1.0012345678901234567"},
	} {
		var out strings.Builder
		args := strings.Fields("create x -n books --agent finance --dry-run=client -o jsonpath={.spec} " + c.flags)
		code := Run(t.Context(), args, genericclioptions.NewConfigFlags(true), genericiooptions.IOStreams{Out: &out, ErrOut: &out})
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: exit code %d and %.2000s; want %d and %s", c.flags, code, &out, c.code, c.want)
		}
	}
}
