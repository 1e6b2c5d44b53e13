// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// agentWith returns a RemoteAgent with one way to authenticate.
func agentWith(auth v1alpha1.Authentication) *v1alpha1.RemoteAgent {
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance", UID: "uid-1"}}
	ra.Spec.Authentication = &auth
	return ra
}

func key(name string) v1alpha1.KeyReference {
	return v1alpha1.KeyReference{Name: "finance-token", Key: name}
}

// bearer is a RemoteAgent with a bearer token in key token of Secret finance-token.
func bearer() *v1alpha1.RemoteAgent {
	return agentWith(v1alpha1.Authentication{Bearer: &v1alpha1.BearerAuthentication{SecretRef: key("token")}})
}

func basic() *v1alpha1.RemoteAgent {
	return agentWith(v1alpha1.Authentication{
		Basic: &v1alpha1.BasicAuthentication{SecretRef: v1alpha1.SecretReference{Name: "finance-token"}},
	})
}

func secret(namespace, name string, data map[string]string) *corev1.Secret {
	s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string][]byte{}}
	for key, value := range data {
		s.Data[key] = []byte(value)
	}
	return s
}

func configMap(name string, data map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: name}, Data: data}
}

// holding is the Secret with this token.
func holding(token string) *corev1.Secret {
	return secret("books", "finance-token", map[string]string{"token": token, "other": "not this one"})
}

// newProvider returns a Provider that reads these objects.
func newProvider(objects ...client.Object) *Provider {
	return &Provider{APIReader: fake.NewClientBuilder().WithObjects(objects...).Build(), Clock: clock.RealClock{}}
}

// explained returns the *Error in an error; nil for none.
func explained(err error) *Error {
	return AsError(err)
}

func request(t *testing.T) *http.Request {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://finance.example.com/a2a", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer of before")
	req.Header.Set("Content-Type", "application/json")
	return req
}

// authorized returns the headers of a request with the credentials on it.
func authorized(t *testing.T, c Credentials) http.Header {
	t.Helper()
	req := request(t)
	if err := c.Authorize(req); err != nil {
		t.Fatal(err)
	}
	return req.Header
}

// row is a Secret, and the expected header or error.
type row struct {
	name   string
	secret *corev1.Secret
	header string
	err    error
}

// requireHeader checks what a RemoteAgent's credentials make of a Secret.
func requireHeader(t *testing.T, ra *v1alpha1.RemoteAgent, header string, rows []row) {
	t.Helper()
	for _, c := range rows {
		t.Run(c.name, func(t *testing.T) {
			creds, err := newProvider(c.secret).For(t.Context(), ra)
			if !errors.Is(err, c.err) || (creds.Authorize == nil) != (c.err != nil) {
				t.Fatalf("error %v, want %v", err, c.err)
			}
			if err != nil {
				if strings.Contains(err.Error(), "s3c") || explained(err) == nil {
					t.Errorf("the error shows the secret: %v", err)
				}
				return
			}
			want := http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer of before"}}
			want.Set(header, c.header)
			if got := authorized(t, creds); !reflect.DeepEqual(got, want) {
				t.Errorf("headers %v, want %v", got, want)
			}
		})
	}
}

func TestBearerAuthentication(t *testing.T) {
	requireHeader(t, bearer(), "Authorization", []row{
		{"a token", holding("s3cr3t.to-ken_~+/="), "Bearer s3cr3t.to-ken_~+/=", nil},
		{"a line break at the end", holding("s3cr3t\n"), "Bearer s3cr3t", nil},
		{"a line break of Windows at the end", holding("s3cr3t\r\n"), "Bearer s3cr3t", nil},
		{"spaces around it", holding(" \t s3cr3t \n\n"), "Bearer s3cr3t", nil},
		{"a line break inside", holding("s3cr3t\nX-Admin: true"), "", errValueInvalid},
		{"a carriage return inside", holding("s3c\rr3t"), "", errValueInvalid},
		{"a tab inside", holding("s3c\tr3t"), "", errValueInvalid},
		{"a NUL inside", holding("s3c\x00r3t"), "", errValueInvalid},
		{"a NUL at the end", holding("s3cr3t\x00"), "", errValueInvalid},
		{"a DEL inside", holding("s3c\x7fr3t"), "", errValueInvalid},
		{"not ASCII", holding("s3crét"), "", errValueInvalid},
		{"empty", holding(""), "", errValueInvalid},
		{"only spaces", holding(" \n\t "), "", errValueInvalid},
		{"without the key", secret("books", "finance-token", map[string]string{"Token": "s3cr3t"}), "", ErrKeyNotFound},
		{"without any key", secret("books", "finance-token", nil), "", ErrKeyNotFound},
		{"of another name", secret("books", "finance", map[string]string{"token": "s3cr3t"}), "", ErrNotFound},
		{"of another namespace", secret("hr", "finance-token", map[string]string{"token": "s3cr3t"}), "", ErrNotFound},
	})
}

// The example of RFC 7617, section 2, and that of UTF-8 in section 2.1.
func TestBasicAuthentication(t *testing.T) {
	pair := func(user, password string) *corev1.Secret {
		return secret("books", "finance-token", map[string]string{"username": user, "password": password})
	}
	requireHeader(t, basic(), "Authorization", []row{
		{"the RFC's", pair("Aladdin", "open sesame"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==", nil},
		{"not ASCII", pair("test", "123£"), "Basic dGVzdDoxMjPCow==", nil},
		{"line breaks at the end", pair("Aladdin\n", "open sesame\r\n"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==", nil},
		{"a colon in the password", pair("a", "b:c"), "Basic YTpiOmM=", nil},
		{"a space around the password is the password's", pair("a", " b "), "Basic YTogYiA=", nil},
		{"a colon in the user name", pair("s3c:b", "c"), "", errUserInvalid},
		{"a control character in the password", pair("a", "s3c\x01t"), "", errUserInvalid},
		{"a line break in the user name", pair("s3c\nb", "c"), "", errUserInvalid},
		{"not UTF-8", pair("a", "s3c\xff"), "", errUserInvalid},
		{"no user name", pair("", "s3c"), "", errUserInvalid},
		{"an empty password", pair("s3c", ""), "", errUserInvalid},
		{"no password", secret("books", "finance-token", map[string]string{"username": "s3c"}), "", ErrKeyNotFound},
		{"no Secret", holding("s3c").DeepCopy(), "", ErrKeyNotFound},
	})
}

func TestAPIKey(t *testing.T) {
	ra := agentWith(v1alpha1.Authentication{APIKey: &v1alpha1.APIKeyAuthentication{Header: "X-API-Key", SecretRef: key("token")}})
	requireHeader(t, ra, "X-API-Key", []row{
		{"a key", holding("s3cr3t\n"), "s3cr3t", nil},
		{"a line break inside", holding("s3c\r\nX-Admin: true"), "", errValueInvalid},
		{"no Secret", secret("books", "another", nil), "", ErrNotFound},
	})
}

func TestNoAuthentication(t *testing.T) {
	for name, auth := range map[string]*v1alpha1.Authentication{"none": nil, "empty": {}} {
		t.Run(name, func(t *testing.T) {
			ra := bearer()
			ra.Spec.Authentication = auth
			// A reader that must not be asked.
			creds, err := (&Provider{}).For(t.Context(), ra)
			if creds.Authorize != nil || creds.Renew != nil || creds.TLS != nil || err != nil || len(References(ra)) > 0 {
				t.Errorf("%+v, error %v, references %v; want no credentials", creds, err, References(ra))
			}
		})
	}
}

// The credentials of one reading stay as they are; a new reading brings the new ones.
func TestRotatedSecretAppliesAtTheNextRead(t *testing.T) {
	before, err := newProvider(holding("old")).For(t.Context(), bearer())
	if err != nil {
		t.Fatal(err)
	}
	after, err := newProvider(holding("new")).For(t.Context(), bearer())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		creds Credentials
		want  string
	}{{before, "Bearer old"}, {after, "Bearer new"}, {before, "Bearer old"}} {
		if got := authorized(t, c.creds).Get("Authorization"); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// An API server error is returned for a retry, and not shown as a problem of the user.
func TestAPIServerErrorIsTemporary(t *testing.T) {
	failure := errors.New("the API server is away")
	broken := interceptor.NewClient(fake.NewClientBuilder().Build(), interceptor.Funcs{
		Get: func(context.Context, client.WithWatch, client.ObjectKey, client.Object, ...client.GetOption) error {
			return failure
		},
	})
	creds, err := (&Provider{APIReader: broken}).For(t.Context(), bearer())
	if creds.Authorize != nil || !errors.Is(err, failure) {
		t.Errorf("error %v, want %v", err, failure)
	}
	if p := explained(err); p != nil {
		t.Errorf("explained %+v", p)
	}
}

func TestExplain(t *testing.T) {
	ofSecret := Reference{Kind: KindSecret, Name: "finance-token", Keys: []string{"token"}}
	ofConfigMap := Reference{Kind: KindConfigMap, Name: "ca", Keys: []string{"ca.crt"}}
	ofAccount := Reference{Kind: KindServiceAccount, Name: "robot"}
	cases := []struct {
		reference Reference
		cause     error
		reason    v1alpha1.Reason
		named     []string
	}{
		{
			ofSecret,
			ErrNotFound,
			v1alpha1.ReasonObjectNotFound,
			[]string{`not found: Secret "finance-token"`, `key "token"`},
		},
		{
			ofSecret,
			ErrKeyNotFound,
			v1alpha1.ReasonObjectNotFound,
			[]string{`key not found: Secret "finance-token"`, `key "token"`},
		},
		{ofSecret, errValueInvalid, v1alpha1.ReasonAuthenticationFailed, []string{`Secret "finance-token"`, `key "token"`, "line break"}},
		{
			ofConfigMap,
			ErrNotFound,
			v1alpha1.ReasonObjectNotFound,
			[]string{`ConfigMap "ca"`, `key "ca.crt"`},
		},
		{
			ofConfigMap,
			errAuthoritiesInvalid,
			v1alpha1.ReasonAuthenticationFailed,
			[]string{`ConfigMap "ca"`, "PEM"},
		},
		{
			ofAccount,
			apierrors.NewNotFound(corev1.Resource("serviceaccounts"), "robot"),
			v1alpha1.ReasonObjectNotFound,
			[]string{`not found: ServiceAccount "robot"`},
		},
		{
			ofSecret,
			ErrUnreadable,
			v1alpha1.ReasonAccessDenied,
			[]string{`Secret "finance-token"`, SecretReaderRole, defaultOperator},
		},
		{
			ofAccount,
			apierrors.NewForbidden(corev1.Resource("serviceaccounts"), "robot", nil),
			v1alpha1.ReasonAccessDenied,
			[]string{`"robot"`, "serviceaccounts/token", tokenRole},
		},
		{ofAccount, ErrAudience, v1alpha1.ReasonAuthenticationFailed, []string{`"robot"`, "audience"}},
	}
	for _, c := range cases {
		err := newProvider().Explain(bearer(), &c.reference, c.cause)
		if c.reference.Kind == KindServiceAccount {
			account := &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: c.reference.Name}
			ra := agentWith(v1alpha1.Authentication{ServiceAccountToken: account})
			err = newProvider().explainServiceAccount(serviceAccountOf(ra), c.cause)
		}
		p := explained(err)
		if p == nil || p.Reason != c.reason || p.Kind != c.reference.Kind {
			t.Fatalf("%v: explained %+v, want %s", err, p, c.reason)
		}
		for _, name := range append(c.named, "namespace books", `RemoteAgent "finance"`) {
			if !strings.Contains(p.Message, name) && !strings.Contains(p.Message, strings.Replace(name, "namespace ", "-n ", 1)) {
				t.Errorf("%v: %q does not name %s", err, p.Message, name)
			}
		}
	}
}

// secured is a RemoteAgent with this TLS and no other credentials.
func secured(conf v1alpha1.TLS) *v1alpha1.RemoteAgent {
	ra := bearer()
	ra.Spec.Authentication, ra.Spec.TLS = nil, &conf
	return ra
}

func TestTLS(t *testing.T) {
	ca := pki.New(t, "agents")
	operator := ca.Issue(t, "operator")
	certificate, private := operator.Certificate, operator.Key
	otherKey := ca.Issue(t, "another").Key
	ofSecret := v1alpha1.TLS{CASecretRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
	ofConfigMap := v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
	own := v1alpha1.TLS{ClientCertSecretRef: &v1alpha1.SecretReference{Name: "own"}, ServerName: "finance.example.com"}
	bundle := func(text string) client.Object { return secret("books", "ca", map[string]string{"ca.crt": text}) }
	pair := func(crt, key string) client.Object {
		return secret("books", "own", map[string]string{"tls.crt": crt, "tls.key": key})
	}
	cases := []struct {
		name   string
		conf   v1alpha1.TLS
		object client.Object
		err    error
	}{
		{"authorities in a Secret", ofSecret, bundle(ca.Certificate), nil},
		{"authorities in a ConfigMap", ofConfigMap, configMap("ca", map[string]string{"ca.crt": ca.Certificate}), nil},
		{"several, with comments", ofSecret, bundle("# agents\n" + ca.Certificate + "# old\n" + pki.New(t, "old").Certificate + "\n"), nil},
		{"no certificate", ofSecret, bundle("none"), errAuthoritiesInvalid},
		{"a private key in place of a certificate", ofSecret, bundle(private), errAuthoritiesInvalid},
		{"no key", ofSecret, secret("books", "ca", nil), ErrKeyNotFound},
		{"no ConfigMap", ofConfigMap, bundle(ca.Certificate), ErrNotFound},
		{"a certificate", own, pair(certificate, private), nil},
		{"a certificate of another key", own, pair(certificate, otherKey), errCertificateInvalid},
		{"the two exchanged", own, pair(private, certificate), errCertificateInvalid},
		{"no private key", own, secret("books", "own", map[string]string{"tls.crt": certificate}), ErrKeyNotFound},
		{
			"a certificate of another namespace",
			own,
			secret("hr", "own", map[string]string{"tls.crt": certificate, "tls.key": private}),
			ErrNotFound,
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			creds, err := newProvider(c.object).For(t.Context(), secured(c.conf))
			if !errors.Is(err, c.err) || (creds.TLS == nil) != (c.err != nil) {
				t.Fatalf("error %v, want %v", err, c.err)
			}
			if err != nil {
				return
			}
			if (creds.TLS.RootCAs != nil) != (c.conf.ClientCertSecretRef == nil) ||
				len(creds.TLS.Certificates) != 0 != (c.conf.ClientCertSecretRef != nil) {
				t.Errorf("authorities %v, %d certificates", creds.TLS.RootCAs, len(creds.TLS.Certificates))
			}
			if creds.TLS.ServerName != c.conf.ServerName {
				t.Errorf("server name %q", creds.TLS.ServerName)
			}
		})
	}
}

// The values are padded with line breaks, which every parser skips. So only their size can make them invalid.
func TestValuesHaveASizeLimit(t *testing.T) {
	ca := pki.New(t, "ca")
	ref := key("value")
	with := func(spec v1alpha1.RemoteAgentSpec) *v1alpha1.RemoteAgent {
		ra := bearer()
		ra.Spec = spec
		return ra
	}
	withCertificate := with(v1alpha1.RemoteAgentSpec{TLS: &v1alpha1.TLS{ClientCertSecretRef: &v1alpha1.SecretReference{Name: ref.Name}}})
	pair := ca.Issue(t, "operator")
	valid := map[string]string{
		"token": "t", "username": "u", "password": "p", "value": ca.Certificate, "tls.crt": pair.Certificate, "tls.key": pair.Key,
	}
	header := key("token")
	for name, c := range map[string]struct {
		ra        *v1alpha1.RemoteAgent
		kind, key string
		limitKiB  int
	}{
		"bearer token": {bearer(), KindSecret, "token", 16},
		"password":     {basic(), KindSecret, "password", 16},
		"header": {
			with(v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{Name: "X-Key", SecretRef: &header}}}),
			KindSecret,
			"token",
			16,
		},
		"certificate":           {withCertificate, KindSecret, "tls.crt", 64},
		"private key":           {withCertificate, KindSecret, "tls.key", 64},
		"bundle in a Secret":    {with(v1alpha1.RemoteAgentSpec{TLS: &v1alpha1.TLS{CASecretRef: &ref}}), KindSecret, "value", 256},
		"bundle in a ConfigMap": {with(v1alpha1.RemoteAgentSpec{TLS: &v1alpha1.TLS{CAConfigMapRef: &ref}}), KindConfigMap, "value", 256},
	} {
		t.Run(name, func(t *testing.T) {
			load := func(size int) error {
				data := maps.Clone(valid)
				data[c.key] += strings.Repeat("\n", size-len(data[c.key]))
				_, err := newProvider(secret("books", ref.Name, data), configMap(ref.Name, data)).For(t.Context(), c.ra)
				return err
			}
			if err := load(c.limitKiB << 10); err != nil {
				t.Errorf("at the limit: %v", err)
			}
			err := load(c.limitKiB<<10 + 1)
			object, limit := fmt.Sprintf("%s %q", c.kind, ref.Name), fmt.Sprintf("limit of %d KiB", c.limitKiB)
			if explained(err) == nil || !strings.Contains(err.Error(), object) || !strings.Contains(err.Error(), limit) {
				t.Errorf("above the limit: %v; want an error that names the %s and the %s", err, object, limit)
			}
		})
	}
}
