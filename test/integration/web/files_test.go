// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFilesKeepTheirNamesInTheBrowser(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.completeWithNamedFiles("books")

	s.browse("downloadNamedFiles", s.webUIOf("anna"))
}

func TestFilesKeepTheirNamesInThePlugin(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.completeWithNamedFiles("books")
	dir := t.TempDir()

	table := s.Plugin("", "artifacts", "books").Output
	saved := s.Plugin("", "artifacts", "books", "--save", dir)

	expectInOrder(t, table, "請求書.pdf", "請求書-2.pdf", "Отчёт.csv", "Übersicht März.csv")
	assert.Equal(t, "exit code", saved.Code, 0)
	for name, want := range map[string]string{"請求書.pdf": "\x00first", "請求書-2.pdf": "\x00second", "Отчёт.csv": "a,b"} {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		assert.Equal(t, name, string(content), want)
	}

	for _, name := range []string{"Отчёт.csv", "artifact.csv"} {
		assert.Equal(t, "--show "+name, strings.TrimSpace(s.Plugin("", "artifacts", "books", "--show", name).Stdout), "a,b")
	}
}

func TestLargeResultWithoutOneOfItsConfigMapsSaysSo(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", task("COMPLETED", "Done", nil, object{"filename": "scan.pdf", "raw": make([]byte, 2_000_000)}))
	s.Create(s.Delegation("scan").Build())
	chunks := s.AwaitPhase("scan", v1alpha1.PhaseCompleted).Status.FindArtifact("scan.pdf").ConfigMapRefs

	s.browse("loseConfigMap", s.webUIOf("anna"), chunks[1].Name)
}

func TestMissingAndExpiredResultsSaySo(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.createWithArtifacts("gone",
		v1alpha1.ArtifactStatus{Name: "old.pdf", Size: 2 << 20, Expired: true},
		v1alpha1.ArtifactStatus{Name: "huge.pdf", Size: 9 << 20, Truncated: true},
	)

	s.browse("openGoneResults", s.webUIOf("anna"))
}

func TestInputOfAnUnsentMessageSaysSo(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.Create(s.reconciliation("mine").Suspended().Build())

	s.browse("readUnsentInput", s.webUIOf("anna"))
}

func TestMarkdownLinksLeadToTheirAddresses(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.createWithMarkdown("report", "See https://a.test/wiki/Café, https://a.test/Go_(game) and [this](https://a.test/a\\_b?x=1&amp;y=2).")

	s.browse("readLinks", s.webUIOf("anna"))
}

func TestMarkdownWithALongParagraphIsRendered(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.createWithMarkdown("report", "|Step|\n|-|\n|first<br>second|\n\n~~old~~ new\nnext line\n\n"+strings.Repeat("Some words. ", 400))

	s.browse("readMarkdown", s.webUIOf("anna"))
}

func TestResultIsDownloadedFromABucket(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	content := bytes.Repeat([]byte("stored"), 400_000)
	stored := s.bucketEntry("artifact.pdf", content)
	stored.Title = "請求書.pdf"
	s.createWithArtifacts("report", stored, s.bucketEntry("deleted.pdf", make([]byte, 2<<20)))
	root, _ := s.startWebUI(append(startBucket(t, stored.Location, content), "--shared=127.0.0.1:0")...)

	t.Run("a reader gets the file under its name", func(t *testing.T) {
		got := request(t, s.linkBelow(root, "file/report/result/artifact.pdf"), "", bearer("ben"))

		expectResponse(t, got, http.StatusOK, string(content))
		assert.Equal(t, "disposition", got.header.Get("Content-Disposition"), "attachment; filename*=utf-8''%E8%AB%8B%E6%B1%82%E6%9B%B8.pdf")
	})

	t.Run("a stranger is refused", func(t *testing.T) {
		got := request(t, s.linkBelow(root, "file/report/result/artifact.pdf"), "", bearer("eve"))

		expectResponse(t, got, http.StatusForbidden)
	})

	t.Run("only an object that exists gets a link", func(t *testing.T) {
		got := request(t, s.linkBelow(root, "conversation/report"), "", bearer("ben"))

		expectResponse(t, got, http.StatusOK, `result/artifact.pdf">請求書.pdf`, "a lifecycle rule may have deleted it")
		assert.Omits(t, "the page", got.body, "result/deleted.pdf")
	})
}

func (s scene) completeWithNamedFiles(name string) {
	s.StartManager()
	s.startScripted("finance", task("COMPLETED", "Done", nil,
		object{"filename": "請求書.pdf", "raw": []byte("\x00first")},
		object{"filename": "../請求書.pdf", "raw": []byte("\x00second")},
		object{"filename": "Отчёт.csv", "text": "a,b"},
		object{"filename": "Übersicht März.csv", "text": "c,d"},
		object{"filename": "<b>é&amp;.pdf", "raw": []byte("\x00third")},
	))
	s.Create(s.Delegation(name).Build())
	s.AwaitPhase(name, v1alpha1.PhaseCompleted)
}

// createWithArtifacts creates a completed job. It needs a scene without a manager.
func (s scene) createWithArtifacts(name string, entries ...v1alpha1.ArtifactStatus) {
	list, err := json.Marshal(entries)
	if err != nil {
		s.t.Fatal(err)
	}

	s.createWithStatus(s.Delegation(name), v1alpha1.PhaseCompleted, "Completed", `"artifacts":`+string(list)+",")
}

func (s scene) createWithMarkdown(name, text string) {
	s.createWithArtifacts(name, v1alpha1.ArtifactStatus{
		Name:   "report.md",
		Text:   text,
		Size:   int64(len(text)),
		Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))),
	})
}

// bucketEntry describes a result of the job named report.
func (s scene) bucketEntry(name string, content []byte) v1alpha1.ArtifactStatus {
	hash := fmt.Sprintf("%x", sha256.Sum256(content))

	return v1alpha1.ArtifactStatus{
		Name:     name,
		Size:     int64(len(content)),
		Digest:   "sha256:" + hash,
		Location: "s3://results/" + s.Namespace + "/report/" + hash,
	}
}

// startBucket serves one object as S3 does, and returns the flags with which a shared web UI reads it.
func startBucket(t *testing.T, location string, content []byte) []string {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.Contains(r.Header.Get("Authorization"), "Credential=accesskey/"):
			w.WriteHeader(http.StatusForbidden)
		case "s3:/"+r.URL.Path != location:
			w.WriteHeader(http.StatusNotFound)
		default:
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(content))
		}
	}))
	t.Cleanup(server.Close)

	dir := t.TempDir()
	for _, name := range []string{"accesskey", "secretkey"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	return []string{"--bucket-name=results", "--bucket-region=local", "--bucket-endpoint=" + server.URL, "--bucket-credentials-dir=" + dir}
}
