// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const awsEndpoint = "https://s3.amazonaws.com"

// addressingStyles has the values of addressing_style in an AWS profile. With auto, minio-go puts the bucket into the
// host name only for the providers that it knows.
var addressingStyles = map[string]minio.BucketLookupType{
	"auto":    minio.BucketLookupAuto,
	"path":    minio.BucketLookupPath,
	"virtual": minio.BucketLookupDNS,
}

// BucketConfig configures bucket access for the manager and the shared web UI.
type BucketConfig struct {
	// Name is the bucket name.
	Name string
	// Endpoint is the URL of the S3 server. It defaults to AWS.
	Endpoint string
	// Region is the bucket's region. If empty, it is requested from the server.
	Region string
	// Addressing is path for HOST/BUCKET, virtual for BUCKET.HOST, or auto, which is the default.
	Addressing string
	// CredentialsDir contains the files accesskey, secretkey and optionally ca.crt. If empty, credentials come from the
	// AWS_* environment variables or the pod's cloud identity.
	CredentialsDir string
	// UploadHeaders are added to each upload.
	UploadHeaders http.Header
	// Dial opens connections. If nil, the default dialer is used and HTTPS_PROXY is honored.
	Dial DialFunc

	// wrapTransport is the argument of OpenUserBucket.
	wrapTransport func(*http.Transport) http.RoundTripper
}

// DialFunc opens a connection, like [net.Dialer.DialContext].
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Bind registers the bucket flags.
func (c *BucketConfig) Bind(flags *flag.FlagSet) {
	flags.StringVar(&c.Name, "bucket-name", "",
		"S3-compatible bucket for large and confidential results; none if empty.")
	flags.StringVar(&c.Endpoint, "bucket-endpoint", "",
		"URL of the bucket's server; "+awsEndpoint+" if empty.")
	flags.StringVar(&c.Region, "bucket-region", "",
		"Region of the bucket. If empty, the server is asked for it.")
	flags.StringVar(&c.Addressing, "bucket-addressing", "",
		"Addressing style: path for HOST/BUCKET, or virtual for BUCKET.HOST. If empty or auto, it depends on the server.")
	flags.StringVar(&c.CredentialsDir, "bucket-credentials-dir", "",
		"Directory with the files accesskey and secretkey, reloaded when they change, and optionally ca.crt. "+
			"If empty, the AWS_* variables or the pod's cloud identity.")

	c.UploadHeaders = http.Header{}
	flags.Func("bucket-upload-header",
		"NAME=VALUE of a header that the bucket's policy requires for uploads, such as "+
			"x-amz-server-side-encryption=aws:kms. Repeatable.",
		c.setUploadHeader)
}

func (c *BucketConfig) setUploadHeader(header string) error {
	name, value, _ := strings.Cut(header, "=")
	if !strings.HasPrefix(strings.ToLower(name), "x-amz-") || value == "" {
		return errors.New("write NAME=VALUE, with a name that begins with x-amz-")
	}

	c.UploadHeaders.Set(name, value)
	return nil
}

// Open returns the configured Bucket, or nil if none is configured. It doesn't contact the server, so a program can
// start during an outage.
func (c BucketConfig) Open() (*Bucket, error) {
	configured := cmp.Or(c.Name, c.Endpoint, c.Region, c.Addressing, c.CredentialsDir) != ""
	if !configured {
		return nil, nil
	}
	if err := s3utils.CheckValidBucketNameStrict(c.Name); err != nil {
		return nil, fmt.Errorf("--bucket-name: %w", err)
	}

	creds, caBundle, err := c.loadCredentials()
	if err != nil {
		return nil, fmt.Errorf("--bucket-credentials-dir: %w", err)
	}

	return c.newBucket("--bucket-endpoint", creds, caBundle)
}

// loadCredentials returns the credentials and the CA bundle, which is nil if there is none.
func (c BucketConfig) loadCredentials() (*credentials.Credentials, []byte, error) {
	if c.CredentialsDir == "" {
		return podCredentials(), nil, nil
	}

	provider := keyFiles(c.CredentialsDir)
	_, keysErr := provider.Retrieve()

	caBundle, caErr := textutil.ReadFile(filepath.Join(c.CredentialsDir, "ca.crt"))
	if errors.Is(caErr, fs.ErrNotExist) {
		caErr = nil
	}

	if err := errors.Join(keysErr, caErr); err != nil {
		return nil, nil, err
	}
	return credentials.New(provider), caBundle, nil
}

// podCredentials returns the keys in the environment, or else the pod's cloud identity. It uses no chain of providers,
// because minio-go's drops their errors, and continues anonymously.
func podCredentials() *credentials.Credentials {
	if keys, _ := new(credentials.EnvAWS).Retrieve(); keys.AccessKeyID != "" {
		return credentials.NewEnvAWS()
	}
	return credentials.NewIAM("")
}

// newBucket creates the S3 client. setting is the flag or variable that specifies the endpoint. Errors mention it
// instead of the URL, which may contain a password.
func (c BucketConfig) newBucket(setting string, creds *credentials.Credentials, caBundle []byte) (*Bucket, error) {
	endpoint, err := url.Parse(cmp.Or(c.Endpoint, awsEndpoint))
	if err != nil || !isValidEndpoint(endpoint) {
		return nil, fmt.Errorf("%s is invalid: use the form https://s3.example.com", setting)
	}

	lookup, ok := addressingStyles[cmp.Or(c.Addressing, "auto")]
	if !ok {
		return nil, fmt.Errorf("the bucket's addressing style %q is invalid: use auto, path or virtual", c.Addressing)
	}

	transport, err := c.newTransport(caBundle)
	if err != nil {
		return nil, err
	}

	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:        creds,
		Secure:       endpoint.Scheme == "https",
		Region:       c.Region,
		BucketLookup: lookup,
		Transport:    transport,
		// Leave retries to the next reconcile, so that no memory is held in the meantime.
		MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}

	server := v1alpha1.BucketServer{Region: c.Region, Addressing: c.Addressing}
	if c.Endpoint != "" {
		server.Endpoint = endpoint.Scheme + "://" + endpoint.Host
	}

	return &Bucket{
		name:          c.Name,
		server:        server,
		client:        *client,
		uploadHeaders: uploadHeaders(c.UploadHeaders),
	}, nil
}

func isValidEndpoint(endpoint *url.URL) bool {
	isHTTP := endpoint.Scheme == "https" || endpoint.Scheme == "http"
	hasPath := strings.Trim(endpoint.Path, "/") != ""
	return isHTTP && !hasPath && endpoint.User == nil
}

func (c BucketConfig) newTransport(caBundle []byte) (http.RoundTripper, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableCompression = true
	transport.ResponseHeaderTimeout = bucketTimeout

	if c.Dial != nil {
		transport.Proxy = nil
		transport.DialContext = c.Dial
	}

	if caBundle != nil {
		roots := x509.NewCertPool()
		if ok := roots.AppendCertsFromPEM(caBundle); !ok {
			return nil, errors.New("the CA file of the bucket has no certificate in PEM format")
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	if c.wrapTransport != nil {
		return c.wrapTransport(transport), nil
	}
	return transport, nil
}

// keyFiles provides credentials from the directory of a mounted Secret, which has the same keys as for a Flux Bucket.
type keyFiles string

// Retrieve implements credentials.Provider.
func (dir keyFiles) Retrieve() (credentials.Value, error) {
	id, idErr := textutil.ReadFile(filepath.Join(string(dir), "accesskey"))
	secret, secretErr := textutil.ReadFile(filepath.Join(string(dir), "secretkey"))

	value := credentials.Value{
		AccessKeyID:     strings.TrimSpace(string(id)),
		SecretAccessKey: strings.TrimSpace(string(secret)),
		SignerType:      credentials.SignatureV4,
	}
	return value, errors.Join(idErr, secretErr)
}

// RetrieveWithCredContext implements credentials.Provider.
func (dir keyFiles) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return dir.Retrieve()
}

// IsExpired always returns true, because the kubelet replaces the files whenever the Secret changes.
func (keyFiles) IsExpired() bool { return true }
