// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestBucketAddressingStyle(t *testing.T) {
	configFile := filepath.Join(t.TempDir(), "config")
	t.Setenv("AWS_CONFIG_FILE", configFile)
	t.Setenv("AWS_PROFILE", "")
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_ENDPOINT_URL_S3", "https://cos.example.com")

	for style, want := range map[string]string{
		"auto":    "cos.example.com/reports/may",
		"path":    "cos.example.com/reports/may",
		"virtual": "reports.cos.example.com/may",
	} {
		var config BucketConfig
		flags := flag.NewFlagSet("manager", flag.PanicOnError)
		config.Bind(flags)
		_ = flags.Parse([]string{ // it panics on an error
			"--bucket-name=reports", "--bucket-endpoint=https://cos.example.com", "--bucket-region=local", "--bucket-addressing=" + style,
		})

		profile := "[default]\nregion = local\ns3 =\n  addressing_style = " + style + "\n"
		if err := os.WriteFile(configFile, []byte(profile), 0o600); err != nil {
			t.Fatal(err)
		}

		openUserBucket := func() (*Bucket, error) { return OpenUserBucket(nil).sourceOf(v1alpha1.ArtifactStatus{}) }
		for program, open := range map[string]func() (*Bucket, error){"manager": config.Open, "plugin": openUserBucket} {
			bucket, err := open()
			if err != nil {
				t.Fatal(err)
			}

			// Presigning shows the URL of an object without a request.
			link, err := bucket.client.PresignedGetObject(t.Context(), "reports", "may", time.Minute, nil)
			if err != nil || link.Host+link.Path != want {
				t.Errorf("the %s with the style %s requests %v (%v); want %s", program, style, link, err, want)
			}
		}
	}

	if _, err := (BucketConfig{Name: "reports", Addressing: "dns"}).Open(); err == nil {
		t.Error("an unknown style was accepted")
	}
}
