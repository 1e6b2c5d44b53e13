// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

var errNoCredentials = errors.New("it is in a bucket, and no credentials were found; " +
	"set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE")

// OpenUserBucket returns a Bucket that reads with the user's own credentials, from the server that each entry names.
// The user's AWS_* environment variables and AWS profile override that server. Configuration errors are deferred until
// content is read, since most results aren't in a bucket.
//
// wrapTransport may reroute requests, such as those for an in-cluster Service. It is optional.
func OpenUserBucket(wrapTransport func(*http.Transport) http.RoundTripper) *Bucket {
	return &Bucket{user: &userBuckets{
		wrapTransport: wrapTransport,
		byServer:      map[v1alpha1.BucketServer]*Bucket{},
	}}
}

// userBuckets holds one Bucket for each server that the user reads from.
type userBuckets struct {
	wrapTransport func(*http.Transport) http.RoundTripper

	mu       sync.Mutex
	byServer map[v1alpha1.BucketServer]*Bucket
}

func (u *userBuckets) open(server v1alpha1.BucketServer) (*Bucket, error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	if bucket, ok := u.byServer[server]; ok {
		return bucket, nil
	}

	bucket, err := u.newBucket(server)
	if err != nil {
		return nil, err
	}

	u.byServer[server] = bucket
	return bucket, nil
}

func (u *userBuckets) newBucket(server v1alpha1.BucketServer) (*Bucket, error) {
	profile := readProfile()
	ownEndpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), profile["endpoint_url"])
	config := BucketConfig{
		Endpoint: cmp.Or(ownEndpoint, server.Endpoint),
		// Most profiles have a region, which is only a default and says nothing about this bucket.
		Region:     cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), server.Region, profile["region"]),
		Addressing: cmp.Or(profile["s3.addressing_style"], server.Addressing),

		wrapTransport: u.wrapTransport,
	}

	caBundle, err := readCABundle(profile)
	if err != nil {
		return nil, err
	}

	// The IAM provider is left out, because outside EC2 it waits for the metadata service until a timeout.
	creds := credentials.NewChainCredentials([]credentials.Provider{
		&credentials.EnvAWS{},
		&credentials.FileAWSCredentials{},
	})
	bucket, err := config.newBucket("AWS_ENDPOINT_URL", creds, caBundle)
	if err != nil {
		return nil, err
	}

	keys, err := creds.GetWithContext(nil)
	if err != nil || keys.AccessKeyID == "" {
		return nil, errNoCredentials
	}

	// A signature covers the host, so it is useless elsewhere. A session token is sent as it is, and so doesn't go to a
	// host that only a status names.
	endpoint := bucket.client.EndpointURL().String()
	if keys.SessionToken != "" && config.Endpoint != ownEndpoint {
		return nil, fmt.Errorf("it is in a bucket at %s, and your credentials include a session token; "+
			"if they are for that server, set AWS_ENDPOINT_URL to its address", endpoint)
	}

	bucket.outageRemedy = "; set AWS_ENDPOINT_URL to an address at which this machine can reach " + endpoint
	bucket.refusalRemedy = "; check that AWS_ACCESS_KEY_ID or AWS_PROFILE, and any AWS_REGION, are right for " + endpoint
	return bucket, nil
}

// readCABundle returns the user's CA bundle, or nil if there is none.
func readCABundle(profile map[string]string) ([]byte, error) {
	path := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), profile["ca_bundle"])
	if path == "" {
		return nil, nil
	}

	caBundle, err := textutil.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	return caBundle, nil
}

// readProfile returns the user's profile from the AWS config file, or nil if the file can't be loaded. The settings
// that are nested under s3 get the prefix "s3.".
func readProfile() map[string]string {
	home, _ := os.UserHomeDir() // Without a home directory, the file is simply not found.
	path := cmp.Or(os.Getenv("AWS_CONFIG_FILE"), filepath.Join(home, ".aws", "config"))

	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true}, path)
	if err != nil {
		return nil
	}

	section := cmp.Or(os.Getenv("AWS_PROFILE"), "default")
	if section != "default" {
		section = "profile " + section
	}

	profile := file.Section(section).KeysHash()
	for _, setting := range file.Section(section).Key("s3").NestedValues() {
		name, value, _ := strings.Cut(setting, "=")
		profile["s3."+strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	return profile
}
