// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestUserBucket(t *testing.T) {
	for name, c := range map[string]struct {
		env         map[string]string
		unreachable bool
		// wantRequest is the host and the region of the request. It is empty if none may be sent.
		wantRequest string
		wantErr     string
	}{
		"uses the endpoint, region and addressing style of the entry": {
			wantRequest: "results.s3.storage.svc:8333 local",
		},
		"prefers the user's endpoint": {
			env:         map[string]string{"AWS_ENDPOINT_URL": "http://mirror.storage.svc"},
			wantRequest: "results.mirror.storage.svc local",
		},
		"prefers AWS_REGION": {
			env:         map[string]string{"AWS_REGION": "north"},
			wantRequest: "results.s3.storage.svc:8333 north",
		},
		"names the variable to set if the endpoint is unreachable": {
			unreachable: true,
			wantErr:     "set AWS_ENDPOINT_URL to an address at which this machine can reach http://s3.storage.svc:8333",
		},
		"sends nothing without credentials": {
			env:     map[string]string{"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""},
			wantErr: "no credentials were found; set AWS_ACCESS_KEY_ID",
		},
		"sends no session token to an endpoint that only the entry names": {
			env:     map[string]string{"AWS_SESSION_TOKEN": "token"},
			wantErr: "if they are for that server, set AWS_ENDPOINT_URL",
		},
		"sends a session token to the user's endpoint": {
			env:         map[string]string{"AWS_SESSION_TOKEN": "token", "AWS_ENDPOINT_URL": "http://s3.storage.svc:8333"},
			wantRequest: "results.s3.storage.svc:8333 local",
		},
	} {
		t.Run(name, func(t *testing.T) {
			logIn(t)
			for variable, value := range c.env {
				t.Setenv(variable, value)
			}

			var request string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				scope := strings.Split(r.Header.Get("Authorization"), "/") // ID/DATE/REGION/s3
				request = r.Host + " " + scope[2]
				http.ServeContent(w, r, "", time.Now(), strings.NewReader("paid"))
			}))
			dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
				if c.unreachable {
					return nil, errors.New("no such host")
				}
				return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
			}
			bucket := OpenUserBucket(func(*http.Transport) http.RoundTripper { return &http.Transport{DialContext: dial} })
			entry := entryAt(v1alpha1.BucketServer{Endpoint: "http://s3.storage.svc:8333", Region: "local", Addressing: "virtual"})

			_, err := NewReader(nil, bucket, "books").Read(t.Context(), entry)
			server.Close()

			if request != c.wantRequest {
				t.Errorf("the request is %q; want %q", request, c.wantRequest)
			}
			if c.wantErr == "" && err != nil {
				t.Errorf("the error is %v; want none", err)
			}
			if !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("the error is %v; want %q", err, c.wantErr)
			}
		})
	}
}

func TestConfiguredBucketIgnoresTheServerOfAnEntry(t *testing.T) {
	t.Parallel()
	bucket, fake := startBucket(t)
	entry := entryAt(v1alpha1.BucketServer{Endpoint: "http://127.0.0.1:1"})
	fake.objects.Store(strings.TrimPrefix(entry.Location, "s3:/"), "paid")

	if _, err := NewReader(nil, bucket, "books").Read(t.Context(), entry); err != nil {
		t.Errorf("the error is %v; want the content from the configured server", err)
	}
}

// entryAt returns the entry of the result "paid" in the namespace books.
func entryAt(server v1alpha1.BucketServer) v1alpha1.ArtifactStatus {
	entry := v1alpha1.ArtifactStatus{Size: 4, Digest: digest([]byte("paid"))}
	Space{BucketPrefix: "s3://results/books/job/", BucketServer: server}.assignToBucket(&entry)
	return entry
}

// logIn gives the user keys, and a profile with an unrelated region.
func logIn(t *testing.T) {
	t.Helper()

	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}

	dir := t.TempDir()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	writeFile(t, filepath.Join(dir, "config"), "[default]\nregion = home\n")
}
