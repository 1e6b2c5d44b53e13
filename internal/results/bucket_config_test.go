// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestBucketAddressingStyle(t *testing.T) {
	for style, want := range map[string]string{
		"auto":    "cos.example.com/reports/may",
		"path":    "cos.example.com/reports/may",
		"virtual": "reports.cos.example.com/may",
	} {
		t.Run(style, func(t *testing.T) {
			configFile := filepath.Join(t.TempDir(), "config")
			writeFile(t, configFile, "[default]\nregion = local\ns3 =\n  addressing_style = "+style+"\n")
			t.Setenv("AWS_CONFIG_FILE", configFile)
			t.Setenv("AWS_PROFILE", "")
			t.Setenv("AWS_ACCESS_KEY_ID", "id")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
			t.Setenv("AWS_ENDPOINT_URL_S3", "https://cos.example.com")

			t.Run("the manager follows its flag", func(t *testing.T) {
				bucket := openBucket(t,
					"--bucket-name=reports",
					"--bucket-endpoint=https://cos.example.com",
					"--bucket-region=local",
					"--bucket-addressing="+style,
				)

				checkObjectURL(t, bucket, want)
			})

			t.Run("the plugin follows the user's profile", func(t *testing.T) {
				bucket, err := OpenUserBucket(nil).sourceOf(v1alpha1.ArtifactStatus{})
				if err != nil {
					t.Fatal(err)
				}

				checkObjectURL(t, bucket, want)
			})
		})
	}
}

func TestUnknownAddressingStyleIsAnError(t *testing.T) {
	config := BucketConfig{Name: "reports", Addressing: "dns"}

	if _, err := config.Open(); err == nil {
		t.Error("the style dns is accepted, want an error")
	}
}

// checkObjectURL checks the host and path of the object reports/may. Presigning shows them without a request.
func TestBucketIsNotUsedAnonymouslyIfThePodsIdentityFails(t *testing.T) {
	identity := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(identity.Close)
	s3 := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the bucket got a request with the Authorization %q; want no request", r.Header.Get("Authorization"))
	}))
	t.Cleanup(s3.Close)
	for _, name := range []string{
		"ACCESS_KEY_ID", "ACCESS_KEY", "WEB_IDENTITY_TOKEN_FILE", "CONTAINER_CREDENTIALS_RELATIVE_URI",
	} {
		t.Setenv("AWS_"+name, "")
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", identity.URL)
	bucket := openBucket(t, "--bucket-name=results", "--bucket-region=any", "--bucket-endpoint="+s3.URL)

	err := bucket.putObject(t.Context(), "key", []byte("a"), 1)

	if err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("the upload has the error %v; want that of the identity's server", err)
	}
}

func checkObjectURL(t *testing.T, bucket *Bucket, want string) {
	t.Helper()

	link, err := bucket.client.PresignedGetObject(t.Context(), "reports", "may", time.Minute, nil)
	if err != nil {
		t.Fatal(err)
	}

	if got := link.Host + link.Path; got != want {
		t.Errorf("the object is at %s, want %s", got, want)
	}
}

// openBucket opens the bucket that the manager's flags describe.
func openBucket(t *testing.T, args ...string) *Bucket {
	t.Helper()

	config := &BucketConfig{}
	flags := flag.NewFlagSet("manager", flag.ContinueOnError)
	config.Bind(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}

	bucket, err := config.Open()
	if err != nil {
		t.Fatal(err)
	}

	return bucket
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()

	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
