// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"strings"
	"testing"
	"time"

	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

func TestCreateBuildsManifestWithoutCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("KUBECONFIG", "empty.txt")
	writeInputFiles(t)

	cases := map[string]struct {
		flags    string
		wantCode int
		// want is a substring of the printed spec or of a message.
		want string
	}{
		"keeps the order of the parts": {
			flags: `--text one --data {"a":1} --text two`,
			want:  `[{"text":"one"},{"data":{"a":1}},{"text":"two"}]`,
		},
		"announces a text file by its name": {
			flags: "--file ./ledger.csv",
			want:  `[{"text":"File ledger.csv:"},{"filename":"ledger.csv","mediaType":"text/csv","text":"1,2"}]`,
		},
		"announces an artifact by its name": {
			flags: "--from-artifact first/report.md",
			want:  `[{"text":"File report.md:"},{"valueFrom":`,
		},
		"takes a part as it is": {
			flags: `--part {"text":"1,2","filename":"a.csv","metadata":{"k":1}}`,
			want:  `[{"filename":"a.csv","metadata":{"k":1},"text":"1,2"}]`,
		},
		"rejects a part with an unknown field": {
			flags:    `--part {"txet":"a"}`,
			wantCode: 1,
			want:     "spec.message.parts",
		},
		"sends a binary file as raw bytes": {
			flags: "--file raw.pdf",
			want:  `[{"filename":"raw.pdf","mediaType":"application/pdf","raw":"//4="}]`,
		},
		"converts little-endian UTF-16": {
			flags: "--file little.csv",
			want:  `"mediaType":"text/csv","text":"5€"`,
		},
		"converts big-endian UTF-16": {flags: "--file big", want: `"text":"5€"`},
		"warns about Latin-1":        {flags: "--file latin", want: "warning: latin isn't UTF-8"},
		"warns about UTF-32":         {flags: "--file utf32.txt", want: "warning: utf32.txt isn't UTF-8"},
		"rejects a file that is too large after conversion": {
			flags:    "--file grows.txt",
			wantCode: 1,
			want:     "1 MiB as UTF-8",
		},
		"sends a PDF as raw bytes even if it is valid text": {
			flags: "--file plain.pdf",
			want:  `"raw":"JVBERi0xLjc="`,
		},
		"refers to a ConfigMap's key as a file": {
			flags: "--from-configmap c/bank.json",
			want: `[{"text":"File bank.json:"},{"filename":"bank.json","mediaType":"application/json",` +
				`"valueFrom":{"configMapKeyRef":{"key":"bank.json","name":"c"}}}`,
		},
		"refers to a Secret's key": {
			flags: "--from-secret s/token",
			want:  `[{"valueFrom":{"secretKeyRef":{"key":"token","name":"s"}}}]`,
		},
		"sets metadata and extensions": {
			flags: `--text a --metadata {"k":1} --extension u`,
			want:  `"extensions":["u"],"metadata":{"k":1}`,
		},
		"sets the request's metadata": {
			flags: `--text a --request-metadata {"customer":"c-17"}`,
			want:  `"requestMetadata":{"customer":"c-17"}`,
		},
		"sets each part of an expectation": {
			flags: `--text a --expect-text paid --expect-data {"done":true} --expect-tool pay={"q":"a=b"} --expect-tool log={"result":1}`,
			want: `"expect":{"data":{"done":true},"text":"paid",` +
				`"tools":[{"name":"pay","response":{"q":"a=b"}},{"name":"log","response":{"result":1}}]}`,
		},
		"rejects an empty pattern": {
			flags:    "--text a --expect-data {}",
			wantCode: 1,
			want:     `"--expect-data" flag: write a JSON object with at least one member`,
		},
		"expects a tool by its name alone": {
			flags: "--text a --expect-tool pay",
			want:  `"expect":{"tools":[{"name":"pay"}]}`,
		},
		"rejects an expected tool with an empty pattern": {
			flags:    "--text a --expect-tool pay=",
			wantCode: 1,
			want:     `"--expect-tool" flag: write the tool's name`,
		},
		"rejects an expected tool whose pattern lacks the equals sign": {
			flags:    `--text a --expect-tool pay{"ok":true}`,
			wantCode: 1,
			want:     `"--expect-tool" flag: write the tool's name`,
		},
		"rejects too many expected tools": {
			flags:    "--text a" + strings.Repeat(` --expect-tool pay={"ok":true}`, 17),
			wantCode: 1,
			want:     `"--expect-tool" flag: a job can expect at most 16 results`,
		},
		"rejects an expected text that is too long": {
			flags:    "--text a --expect-text " + strings.Repeat("é", 257),
			wantCode: 1,
			want:     `"--expect-text" flag: specify a text of 1 to 256 characters`,
		},
		"rejects an expectation that is too large": {
			flags:    `--text a --expect-data {"a":"` + strings.Repeat("x", 8<<10) + `"}`,
			wantCode: 1,
			want:     "--expect-data and --expect-tool: spec.expect has more than 8 KiB; keep only",
		},
		"accepts the largest 64-bit integer": {
			flags: `--data {"n":9223372036854775807}`,
			want:  `"data":{"n":9`,
		},
		"omits the job's own namespace from the agent": {
			flags: "--text a --agent books/finance",
			want:  `"agentRef":{"name":"finance"}`,
		},
		"keeps another namespace of the agent": {
			flags: "--text a --agent shared/finance",
			want:  `"agentRef":{"name":"finance","namespace":"shared"}`,
		},
		"sets notAfter in UTC": {
			flags: "--text a --not-after 2130-01-01T02:00:00+02:00",
			want:  `"notAfter":"2130-01-01T00:00:00Z"`,
		},
		"warns about a notAfter that has passed": {
			flags: "--text a --not-after 2020-01-01T00:00:00Z",
			want:  "warning: --not-after has passed",
		},
		"rejects a notAfter without a time zone": {
			flags:    "--text a --not-after 2130-01-01",
			wantCode: 1,
			want:     "such as 12h or 7d",
		},
		"rejects text that isn't UTF-8": {
			flags:    "--text \xff",
			wantCode: 1,
			want:     "UTF-8",
		},
		"rejects data that isn't UTF-8": {
			flags:    "--data {\"a\":\"\xff\"}",
			wantCode: 1,
			want:     "UTF-8",
		},
		"rejects metadata that isn't an object": {
			flags:    "--text a --metadata null",
			wantCode: 1,
			want:     "JSON object",
		},
		"moves a large text file into a ConfigMap": {
			flags: "--file large.txt",
			want: `[{"text":"File large.txt:"},` +
				`{"filename":"large.txt","mediaType":"text/plain","valueFrom":{"configMapKeyRef":{"key":"content","name":"x-file-`,
		},
		"accepts a binary file of 1 MiB": {
			flags: "--file large.bin",
			want:  `"parts":[{"filename":"large.bin",`,
		},
		"moves a file into a ConfigMap if the escaped files are too large together": {
			flags: "--file tags.txt --file tags.txt",
			want:  `"},{"text":"File tags.txt:"},{"filename":"tags.txt","mediaType":"text/plain","valueFrom":`,
		},
		"rejects a file above 1 MiB": {
			flags:    "--file huge.txt",
			wantCode: 1,
			want:     "object storage, and use --url",
		},
		"rejects files that are too large together": {
			flags:    "--text a" + strings.Repeat(" --file large.bin", 8),
			wantCode: 1,
			want:     "send a url part",
		},
		"takes the name and the media type from a URL's path": {
			flags: "--url https://example.com/a/q%203.csv?signature=b.pdf",
			want: `[{"text":"File q 3.csv:"},` +
				`{"filename":"q 3.csv","mediaType":"text/csv","url":"https://example.com/a/q%203.csv?signature=b.pdf"}]`,
		},
		"doesn't announce the URL of a binary file": {
			flags: "--url s3://books/scan.pdf",
			want:  `[{"filename":"scan.pdf","mediaType":"application/pdf","url":"s3://books/scan.pdf"}]`,
		},
		"accepts a URL without a path": {
			flags: "--url https://example.com",
			want:  `[{"url":"https://example.com"}]`,
		},
		"rejects a local path as a URL": {
			flags:    "--url ledger.csv",
			wantCode: 1,
			want:     "local file with --file",
		},
		"rejects an empty file": {
			flags:    "--file empty.txt",
			wantCode: 1,
			want:     "is empty",
		},
		"rejects a missing file": {
			flags:    "--file missing",
			wantCode: 1,
			want:     "no such file",
		},
		"rejects a Secret without a key": {
			flags:    "--from-secret s",
			wantCode: 1,
			want:     "NAME/KEY",
		},
		"rejects an integer that the API server would round": {
			flags:    `--data {"a":[{"wei":98765432109876543210}]}`,
			wantCode: 1,
			want:     "data.a[0].wei is 98765432109876543210, and the API server rounds",
		},
		"rejects a fraction that the API server would round": {
			flags:    `--text a --metadata {"rate":1.0012345678901234567}`,
			wantCode: 1,
			want:     "metadata.rate is 1.0012345678901234567",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			args := strings.Fields("create x -n books --agent finance --dry-run=client -o jsonpath={.spec} " + tc.flags)

			code := Run(t.Context(), args, genericclioptions.NewConfigFlags(true), genericiooptions.IOStreams{Out: &out, ErrOut: &out})

			if code != tc.wantCode {
				t.Errorf("the exit code is %d, want %d", code, tc.wantCode)
			}
			if !strings.Contains(out.String(), tc.want) {
				t.Errorf("the output lacks %s:\n%.2000s", tc.want, &out)
			}
		})
	}
}

func TestNotAfterCountsADurationFromNow(t *testing.T) {
	const week = 7 * 24 * time.Hour
	earliest := time.Now().Add(week).Truncate(time.Second)

	got := runInEmptyCluster(t, nil, "create x --agent finance --text a --not-after 7d --dry-run=client -o jsonpath={.spec.notAfter}")

	at, err := time.Parse(time.RFC3339, got.stdout)
	if err != nil || at.Before(earliest) || at.After(time.Now().Add(week)) {
		t.Errorf("got %+v, want the time in a week", got)
	}
}

func TestRunOfAScheduleTakesNoNotAfter(t *testing.T) {
	got := runInEmptyCluster(t, nil, "create --from-schedule nightly --not-after 7d")

	got.expectError(t, "[from-schedule not-after]")
}

// writeInputFiles fills the working directory.
func writeInputFiles(t *testing.T) {
	t.Helper()

	for name, content := range map[string]string{
		"ledger.csv": "1,2",
		"raw.pdf":    "\xff\xfe",
		"plain.pdf":  "%PDF-1.7",
		"empty.txt":  "",
		"large.txt":  strings.Repeat("x", 256<<10+1),
		"large.bin":  strings.Repeat("\xff", 1<<20),
		"huge.txt":   strings.Repeat("x", 1<<20+1),
		"tags.txt":   strings.Repeat("<", 50<<10),
		"little.csv": "\xff\xfe5\x00\xac\x20",
		"big":        "\xfe\xff\x005\x20\xac",
		"latin":      "Stra\xdfe",
		"utf32.txt":  "\xff\xfe\x00\x005\x00\x00\x00",
		"grows.txt":  "\xff\xfe" + strings.Repeat("\xac\x20", 400<<10),
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
