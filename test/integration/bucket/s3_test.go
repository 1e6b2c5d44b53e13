// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	bucketName = "results"
	accessKey  = "operator"
	secretKey  = "the-secret-key"
)

// s3Server is SeaweedFS with one bucket. It refuses requests without the keys.
type s3Server struct {
	*harness.Process
	// t owns the process, which outlives the subtest that restarts it.
	t       *testing.T
	args    []string
	url     string
	keysDir string
	client  *minio.Client
}

func startS3(t *testing.T) *s3Server {
	t.Helper()

	keysDir := t.TempDir()
	writeFile(t, filepath.Join(keysDir, "accesskey"), accessKey)
	writeFile(t, filepath.Join(keysDir, "secretkey"), secretKey)
	writeFile(t, filepath.Join(keysDir, "s3.json"), fmt.Sprintf(`{"identities":[{"name":"operator",`+
		`"credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","List","Write"]}]}`, accessKey, secretKey))

	address := harness.FreeAddress(t)
	args := []string{
		"-logtostderr", "server", "-dir=" + t.TempDir(), "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=256", "-volume.max=100", "-volume.minFreeSpace=100MiB",
		"-s3", "-s3.port=" + portOf(t, address), "-s3.port.iceberg=0", "-s3.config=" + filepath.Join(keysDir, "s3.json"),
	}
	otherPorts := []string{
		"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc",
	}
	for _, name := range otherPorts {
		args = append(args, "-"+name+"="+portOf(t, harness.FreeAddress(t)))
	}

	s3Client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), MaxRetries: 1})
	check(t, err)

	s := &s3Server{t: t, args: args, url: "http://" + address, keysDir: keysDir, client: s3Client}
	s.start(t)

	return s
}

// start runs the server with the data that it had, and waits until it stores objects.
func (s *s3Server) start(t *testing.T) {
	t.Helper()

	s.Process = harness.StartProcess(s.t, *weed, s.args...)
	harness.Eventually(t, 3*time.Minute, "the S3 server stores objects", func(context.Context) (bool, string) {
		_ = s.client.MakeBucket(t.Context(), bucketName, minio.MakeBucketOptions{}) // it exists after a restart
		_, err := s.client.PutObject(t.Context(), bucketName, "ready", bytes.NewReader(make([]byte, 4096)), 4096, minio.PutObjectOptions{})
		return err == nil, fmt.Sprint(err)
	})
}

// flags configure the manager or the shared web UI to reach the bucket at an endpoint.
func (s *s3Server) flags(endpoint string) []string {
	return []string{"--bucket-name=" + bucketName, "--bucket-endpoint=" + endpoint, "--bucket-credentials-dir=" + s.keysDir}
}

// list returns the locations of the objects below a prefix.
func (s *s3Server) list(t *testing.T, prefix string) []string {
	t.Helper()

	var locations []string
	for o := range s.client.ListObjects(t.Context(), bucketName, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		check(t, o.Err)
		locations = append(locations, "s3://"+bucketName+"/"+o.Key)
	}

	return locations
}

// startRelay runs a relay in front of the server. It passes each upload to around, which may forward it.
func (s *s3Server) startRelay(t *testing.T, around func(forward func())) string {
	t.Helper()

	target, err := url.Parse(s.url)
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)

	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			proxy.ServeHTTP(w, r)
			return
		}

		body, _ := io.ReadAll(r.Body) // the server refuses an incomplete one
		r.Body = io.NopCloser(bytes.NewReader(body))

		response := httptest.NewRecorder()
		response.Code = http.StatusBadGateway
		around(func() { proxy.ServeHTTP(response, r.WithContext(context.WithoutCancel(r.Context()))) })
		w.WriteHeader(response.Code)
	}))
	t.Cleanup(relay.Close)

	return relay.URL
}

func portOf(t *testing.T, address string) string {
	t.Helper()

	_, port, err := net.SplitHostPort(address)
	check(t, err)

	return port
}
