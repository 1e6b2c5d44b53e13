// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package auth has the operator's side of trust: the credentials that it sends to an agent, the addresses that it
// connects to, and the signatures that it accepts on agent cards. No error of this package contains a secret.
package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// These are the largest sizes of a value in a Secret or ConfigMap. The manager keeps a copy of each value for every
// RemoteAgent that names it, so without limits one Secret could exhaust the manager's memory.
const (
	maxCredentialBytes  = 16 << 10  // also of a header
	maxCertificateBytes = 64 << 10  // also of its private key
	maxBundleBytes      = 256 << 10 // CA certificates, or the keys for cards
)

// Error is a problem that a person has to solve. Other errors are temporary.
type Error struct {
	// Reason and Message are for a condition. The message ends with the remedy.
	Reason  v1alpha1.Reason
	Message string
	// Kind is the kind of the object that can't be used; empty if the problem isn't about an object.
	Kind  string
	Cause error
}

func (e *Error) Error() string { return e.Message }
func (e *Error) Unwrap() error { return e.Cause }

// FindError returns the problem in err that a person has to solve: an *Error, or a denied connection. It returns nil if
// err is temporary.
func FindError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if denial, ok := errors.AsType[*egress.Denial](err); ok {
		return &Error{Reason: v1alpha1.ReasonEgressDenied, Message: denial.Error(), Cause: denial}
	}
	return nil
}

// Provider reads credentials and the keys for cards, and caches tokens and published keys. It is safe for concurrent use.
type Provider struct {
	// APIReader reads Secrets and ConfigMaps from the API server.
	APIReader client.Reader
	// Cluster issues and reviews the tokens of ServiceAccounts.
	Cluster client.Client
	// Operator is the operator's user name, for the commands in messages; empty for that of config/default.
	Operator string
	// DialContext connects to token endpoints and to published keys.
	DialContext egress.DialFunc
	Clock       clock.PassiveClock

	tokens  perAgent[tokenCache]
	keySets perAgent[keyCache]
}

// Credentials are what the client of one agent needs. They don't follow later changes of a Secret.
type Credentials struct {
	// TLS configures HTTPS; nil for the default.
	TLS *tls.Config
	// Authorities are the CA certificates that the RemoteAgent names, in PEM; nil for none.
	Authorities []byte
	// Authorize adds the credentials to a request; nil without any. It may wait for a token, within the request's context.
	Authorize func(*http.Request) error
	// Renew gets the headers of a request that ended with 401, and reports whether Authorize has others now. It is nil
	// for static credentials.
	Renew func(rejected http.Header) bool
	// Header has the values of spec.headers that aren't confidential; nil without any. Authorize sets the others.
	Header http.Header
	// Warning names what was skipped in the CA certificates; empty if nothing was.
	Warning string

	// secrets were read from Secrets.
	secrets []string
	// tokens is nil for static credentials.
	tokens *tokenCache
	// check implements Check; nil without a ServiceAccount.
	check func(context.Context) error
}

// Secrets returns what no response may show: the values that were read from Secrets, and the latest tokens.
func (c Credentials) Secrets() []string {
	if c.tokens == nil {
		return c.secrets
	}
	return slices.Concat(c.secrets, c.tokens.listSecrets())
}

// Check requests a ServiceAccount's token, so that a problem shows before the first message. It calls nothing else.
func (c Credentials) Check(ctx context.Context) error {
	if c.check == nil {
		return nil
	}
	return c.check(ctx)
}

// Expires returns when the client certificate expires; the zero time without one.
func (c Credentials) Expires() time.Time {
	if c.TLS == nil || len(c.TLS.Certificates) == 0 || c.TLS.Certificates[0].Leaf == nil {
		return time.Time{}
	}
	return c.TLS.Certificates[0].Leaf.NotAfter
}

// Why a Secret or ConfigMap can't be used.
var (
	ErrNotFound    = errors.New("it doesn't exist")
	ErrKeyNotFound = errors.New("is missing")
	ErrUnreadable  = errors.New("the operator is not allowed to read it")

	errValueInvalid       = errors.New("the value is empty, isn't ASCII, or has a line break or another control character")
	errUserInvalid        = errors.New("is empty, isn't UTF-8, has a control character, or is a user name with a colon")
	errCertificateInvalid = errors.New("the values aren't a certificate and its private key in PEM")
	errAuthoritiesInvalid = errors.New("the value has no certificate in PEM that can be read")
)

// For reads the credentials of a RemoteAgent.
func (k *Provider) For(ctx context.Context, ra *v1alpha1.RemoteAgent) (Credentials, error) {
	var c Credentials
	if ra.Spec.TLS != nil {
		c.TLS = &tls.Config{MinVersion: tls.VersionTLS12, ServerName: ra.Spec.TLS.ServerName}
	}
	from := findSources(ra)
	if err := k.load(ctx, ra, from.authorities, maxBundleBytes, c.setAuthorities); err != nil {
		return Credentials{}, err
	}
	if err := k.load(ctx, ra, from.certificate, maxCertificateBytes, c.setCertificate); err != nil {
		return Credentials{}, err
	}
	if account := findAccount(ra); account != nil {
		k.setAccount(&c, ra, account)
	}
	setSecret := func(values [][]byte) error { return k.setSecret(&c, ra, values) }
	if err := k.load(ctx, ra, from.secret, maxCredentialBytes, setSecret); err != nil {
		return Credentials{}, err
	}
	if err := k.setHeaders(ctx, &c, ra); err != nil {
		return Credentials{}, err
	}
	return c, nil
}

func (c *Credentials) setTokens(tokens *tokenCache) {
	c.tokens, c.Authorize, c.Renew = tokens, tokens.authorize, tokens.renew
}

func (k *Provider) setAccount(c *Credentials, ra *v1alpha1.RemoteAgent, account *account) {
	if ra.Spec.Authentication.OAuth2 != nil {
		c.setTokens(k.cacheOAuth2Tokens(ra, "", c.Authorities))
		c.check = func(ctx context.Context) error { _, err := k.requestToken(ctx, account); return err }
		return
	}
	tokens := k.cacheServiceAccountTokens(account)
	c.setTokens(tokens)
	c.check = func(ctx context.Context) error { _, err := tokens.get(ctx); return err }
}

func (c *Credentials) setCertificate(values [][]byte) error {
	certificate, err := tls.X509KeyPair(values[0], values[1])
	if err != nil {
		return errCertificateInvalid
	}
	c.TLS.Certificates = []tls.Certificate{certificate}
	return nil
}

func (k *Provider) setSecret(c *Credentials, ra *v1alpha1.RemoteAgent, values [][]byte) error {
	secret := strings.TrimSpace(string(values[0])) // files often end in a line break
	switch a := ra.Spec.Authentication; {
	case a.Basic != nil:
		return c.setBasic(values)
	case !isHeaderValue(secret):
		return errValueInvalid
	case a.Bearer != nil:
		c.Authorize = func(r *http.Request) error { r.Header.Set("Authorization", bearerPrefix+secret); return nil }
	case a.APIKey != nil:
		c.Authorize = func(r *http.Request) error { r.Header.Set(string(a.APIKey.Header), secret); return nil }
	case a.OAuth2 != nil:
		c.setTokens(k.cacheOAuth2Tokens(ra, secret, c.Authorities))
	}
	c.secrets = []string{secret}
	return nil
}

// setBasic follows RFC 7617, section 2. Spaces stay, since they may be part of a password.
func (c *Credentials) setBasic(values [][]byte) error {
	user, password := strings.TrimRight(string(values[0]), "\r\n"), strings.TrimRight(string(values[1]), "\r\n")
	isText := func(s string) bool {
		return s != "" && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
	}
	switch {
	case !isText(user) || strings.Contains(user, ":"):
		return fmt.Errorf("%s %w", corev1.BasicAuthUsernameKey, errUserInvalid)
	case !isText(password):
		return fmt.Errorf("%s %w", corev1.BasicAuthPasswordKey, errUserInvalid)
	}
	c.Authorize = func(r *http.Request) error { r.SetBasicAuth(user, password); return nil }
	c.secrets = []string{password}
	return nil
}

func isHeaderValue(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}

// The kinds of objects that credentials come from.
const (
	KindSecret         = "Secret"
	KindConfigMap      = "ConfigMap"
	KindServiceAccount = "ServiceAccount"
)

// Reference names keys of a Secret or ConfigMap.
type Reference struct {
	Kind, Name string
	Keys       []string

	// sentAs is the field of a RemoteAgent that sends the values; empty if they aren't sent.
	sentAs string
}

// sources are the objects that a RemoteAgent names; nil for those that it doesn't.
type sources struct {
	secret, authorities, certificate, cardKeys *Reference
	// headers has an element for each of spec.headers.
	headers []*Reference
}

func findSources(ra *v1alpha1.RemoteAgent) sources {
	refer := func(kind string, ref *v1alpha1.KeyReference, sentAs string) *Reference {
		if ref == nil {
			return nil
		}
		return &Reference{kind, ref.Name, []string{ref.Key}, sentAs}
	}
	var s sources
	switch a := ra.Spec.Authentication; {
	case a == nil:
	case a.Basic != nil:
		keys := []string{corev1.BasicAuthUsernameKey, corev1.BasicAuthPasswordKey}
		s.secret = &Reference{KindSecret, a.Basic.SecretRef.Name, keys, "spec.authentication.basic.secretRef"}
	case a.Bearer != nil:
		s.secret = refer(KindSecret, &a.Bearer.SecretRef, "spec.authentication.bearer.secretRef")
	case a.APIKey != nil:
		s.secret = refer(KindSecret, &a.APIKey.SecretRef, "spec.authentication.apiKey.secretRef")
	case a.OAuth2 != nil:
		s.secret = refer(KindSecret, a.OAuth2.ClientSecretRef, "spec.authentication.oauth2.clientSecretRef")
	}
	if t := ra.Spec.TLS; t != nil {
		s.authorities = cmp.Or(refer(KindSecret, t.CASecretRef, ""), refer(KindConfigMap, t.CAConfigMapRef, ""))
		if ref := t.ClientCertSecretRef; ref != nil {
			s.certificate = &Reference{KindSecret, ref.Name, []string{corev1.TLSCertKey, corev1.TLSPrivateKeyKey}, ""}
		}
	}
	if v := ra.Spec.Verification; v != nil {
		s.cardKeys = refer(KindSecret, v.SecretRef, "")
	}
	for i, h := range ra.Spec.Headers {
		s.headers = append(s.headers, refer(KindSecret, h.SecretRef, fmt.Sprintf("spec.headers[%d].secretRef", i)))
	}
	return s
}

// References lists the Secrets and ConfigMaps that a RemoteAgent names.
func References(ra *v1alpha1.RemoteAgent) []*Reference {
	s := findSources(ra)
	all := append([]*Reference{s.secret, s.authorities, s.certificate, s.cardKeys}, s.headers...)
	return slices.DeleteFunc(all, func(r *Reference) bool { return r == nil })
}

// Identify returns the Identity of spec.authentication, or else that of the first secret header, or else that of the
// client certificate. It says what to correct if an agent rejects the credentials.
func Identify(ra *v1alpha1.RemoteAgent) wire.Identity {
	if a := findAccount(ra); a != nil {
		isFederated := ra.Spec.Authentication.OAuth2 != nil
		return wire.Identity{ServiceAccount: a.ServiceAccountName, Audience: a.Audience, IsFederated: isFederated}
	}
	s := findSources(ra)
	if ref := cmp.Or(s.secret, cmp.Or(s.headers...), s.certificate); ref != nil {
		return wire.Identity{SecretCommand: ref.Correction(ra.Namespace)}
	}
	return wire.Identity{}
}

// load passes the values of a reference to use, unless the reference is nil. It reads only in the RemoteAgent's own
// namespace: the right to write a RemoteAgent must not open the Secrets of other namespaces.
func (k *Provider) load(
	ctx context.Context, ra *v1alpha1.RemoteAgent, ref *Reference, maxBytes int, use func([][]byte) error,
) error {
	if ref == nil {
		return nil
	}
	values, err := k.Read(ctx, ra.Namespace, *ref)
	switch {
	case slices.ContainsFunc(values, func(value []byte) bool { return len(value) > maxBytes }):
		err = fmt.Errorf("a value is larger than the limit of %d KiB", maxBytes>>10)
	case err == nil:
		err = use(values)
	case errors.Is(err, ErrServiceAccountToken):
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, err, "name another Secret in "+ref.sentAs+
			", or use spec.authentication.serviceAccountToken with the agent's own audience")
	case !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrKeyNotFound) && !errors.Is(err, ErrUnreadable):
		return err
	}
	return k.Explain(ra, ref, err)
}

// ReadAll returns all keys of a Secret or ConfigMap. An error is ErrNotFound, ErrUnreadable, or temporary.
func (k *Provider) ReadAll(ctx context.Context, namespace, kind, name string) (Object, error) {
	secret, configMap := &corev1.Secret{}, &corev1.ConfigMap{}
	object := client.Object(secret)
	if kind == KindConfigMap {
		object = configMap
	}
	switch err := k.APIReader.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, object); {
	case apierrors.IsNotFound(err):
		return Object{}, ErrNotFound
	case apierrors.IsForbidden(err) && kind == KindSecret:
		return Object{}, ErrUnreadable
	case err != nil:
		return Object{}, err
	}
	values := map[string][]byte{}
	maps.Copy(values, secret.Data)
	maps.Copy(values, configMap.BinaryData)
	for key, text := range configMap.Data {
		values[key] = []byte(text)
	}
	return Object{Values: values, SecretUID: secret.UID, secretType: secret.Type}, nil
}

// Read returns the values of the keys, in their order. An error is ErrKeyNotFound, ErrServiceAccountToken, or
// that of ReadAll.
func (k *Provider) Read(ctx context.Context, namespace string, ref Reference) ([][]byte, error) {
	all, err := k.ReadAll(ctx, namespace, ref.Kind, ref.Name)
	if err != nil {
		return nil, err
	}
	if ref.sentAs != "" && all.HasServiceAccountToken(ref.Keys...) {
		return nil, ErrServiceAccountToken
	}
	var values [][]byte
	for _, key := range ref.Keys {
		value, ok := all.Values[key]
		if !ok {
			return nil, fmt.Errorf("key %q %w", key, ErrKeyNotFound)
		}
		values = append(values, value)
	}
	return values, nil
}

// Explain returns the *Error for a Secret or ConfigMap that a RemoteAgent can't use; nil if the cause is nil.
func (k *Provider) Explain(ra *v1alpha1.RemoteAgent, ref *Reference, cause error) error {
	var keys []string
	for _, key := range ref.Keys {
		keys = append(keys, fmt.Sprintf("key %q", key))
	}
	named := strings.Join(keys, " and ")
	switch {
	case cause == nil:
		return nil
	case errors.Is(cause, ErrUnreadable):
		return ref.newError(ra, v1alpha1.ReasonAccessDenied, cause, k.Grant(SecretReaderRole, ra.Namespace))
	case errors.Is(cause, ErrNotFound):
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, cause, "create it with "+named+ref.Creation(ra.Namespace))
	case errors.Is(cause, ErrKeyNotFound):
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, cause, fmt.Sprintf(
			"name one of the keys that kubectl describe %s -n %s %s lists, or add %s%s",
			strings.ToLower(ref.Kind), ra.Namespace, ref.Name, named, ref.Correction(ra.Namespace)))
	}
	return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, cause, "correct "+named+ref.Correction(ra.Namespace))
}

func (r Reference) newError(ra *v1alpha1.RemoteAgent, reason v1alpha1.Reason, cause error, remedy string) error {
	return &Error{Reason: reason, Kind: r.Kind, Cause: cause, Message: fmt.Sprintf(
		"%s %q of RemoteAgent %q in namespace %s: %v: %s", r.Kind, r.Name, ra.Name, ra.Namespace, cause, remedy)}
}

// Creation ends a sentence with the command that creates the object.
func (r Reference) Creation(namespace string) string { return r.formatCommand(namespace, "") }

// Correction ends a sentence with the command that replaces the values, and keeps the object's type and other keys.
func (r Reference) Correction(namespace string) string {
	const patch = " --dry-run=client -o json | kubectl patch %s -n %s %s --patch-file=/dev/stdin"
	return r.formatCommand(namespace, fmt.Sprintf(patch, strings.ToLower(r.Kind), namespace, r.Name))
}

// formatCommand refuses invalid names: the author of a manifest must not choose what others paste into a shell.
func (r Reference) formatCommand(namespace, suffix string) string {
	invalid, files := validation.IsDNS1123Subdomain(r.Name), ""
	for _, key := range r.Keys {
		invalid = append(invalid, validation.IsConfigMapKey(key)...)
		files += " --from-file=" + key + "=FILE" // a literal would stay in the shell's history
	}
	if len(invalid) > 0 {
		return fmt.Sprintf("; but no %s can have this name and key: correct the reference", r.Kind)
	}
	resource := map[string]string{KindSecret: "secret generic", KindConfigMap: "configmap"}[r.Kind]
	return fmt.Sprintf(": kubectl create %s -n %s %s%s%s", resource, namespace, r.Name, files, suffix)
}

// Names from the chart. The ClusterRoles are bound only in the namespaces whose credentials the operator may use.
const (
	SecretReaderRole = "delegation-operator-secret-reader-role"
	tokenRole        = "delegation-operator-serviceaccount-token-role"
	defaultOperator  = "system:serviceaccount:delegation-operator-system:delegation-operator-controller-manager"
)

// Grant returns the command that binds a ClusterRole to the operator in a namespace.
func (k *Provider) Grant(role, namespace string) string {
	return fmt.Sprintf("kubectl create rolebinding -n %s %s --clusterrole=%s --user=%s",
		namespace, role, role, cmp.Or(k.Operator, defaultOperator))
}

// Forget drops the tokens and keys of a RemoteAgent that was deleted.
func (k *Provider) Forget(uid types.UID) {
	k.tokens.entries.Delete(uid)
	k.keySets.entries.Delete(uid)
}

// perAgent has one cache for each RemoteAgent, so that none gets the tokens or keys of another.
type perAgent[T any] struct {
	mu      sync.Mutex // makes get atomic
	entries sync.Map
}

// get returns the cache of a RemoteAgent. If it has none for these inputs, empty becomes its cache.
func (p *perAgent[T]) get(uid types.UID, empty *T, inputs ...any) *T {
	type entry struct {
		digest [sha256.Size]byte
		cache  *T
	}
	text, _ := json.Marshal(inputs) // strings and API types always have a JSON form
	digest := sha256.Sum256(text)
	p.mu.Lock()
	defer p.mu.Unlock()
	if held, ok := p.entries.Load(uid); ok && held.(entry).digest == digest {
		return held.(entry).cache
	}
	p.entries.Store(uid, entry{digest, empty})
	return empty
}

// newFetcher returns the Fetcher for keys and tokens. It trusts the system's authorities and the RemoteAgent's. It has
// no client certificate, which is for the agent only.
func (k *Provider) newFetcher(authorities []byte) egress.Fetcher {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM(authorities)
	trust := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: pool}
	return egress.Fetcher{Network: egress.Network{DialContext: k.DialContext, TLS: trust}, MaxBytes: 256 << 10}
}
