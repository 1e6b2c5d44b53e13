// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// These names must match the chart. The ClusterRoles are bound only in the namespaces whose credentials the operator
// may use.
const (
	SecretReaderRole = "delegation-operator-secret-reader-role"
	tokenRole        = "delegation-operator-serviceaccount-token-role"
	defaultOperator  = "system:serviceaccount:delegation-operator-system:delegation-operator-controller-manager"
)

// Reasons why a Secret or ConfigMap can't be used.
var (
	ErrNotFound    = errors.New("it doesn't exist")
	ErrKeyNotFound = errors.New("is missing")
	ErrUnreadable  = errors.New("the operator is not allowed to read it")

	errValueInvalid = errors.New("the value is empty, isn't ASCII, or has a line break or another control character")

	errUserInvalid        = errors.New("is empty, isn't UTF-8, has a control character, or is a user name with a colon")
	errCertificateInvalid = errors.New("the values aren't a certificate and its private key in PEM")
	errAuthoritiesInvalid = errors.New("the value contains no valid PEM certificate")
)

// Error is a problem that requires user action. All other errors are transient.
type Error struct {
	// Reason is the reason to report in a condition.
	Reason v1alpha1.Reason
	// Message is the condition's message. It ends with the remedy.
	Message string
	// Kind is the kind of the unusable object. It is empty if the problem doesn't concern an object.
	Kind string
	// Cause is the underlying error, if any.
	Cause error
}

func (e *Error) Error() string { return e.Message }
func (e *Error) Unwrap() error { return e.Cause }

// AsError returns the *Error in err's chain, converting an egress denial if necessary.
// It returns nil if err is transient.
func AsError(err error) *Error {
	if authErr, ok := errors.AsType[*Error](err); ok {
		return authErr
	}
	if denial, ok := errors.AsType[*egress.Denial](err); ok {
		return &Error{Reason: v1alpha1.ReasonEgressDenied, Message: denial.Error(), Cause: denial}
	}
	return nil
}

// Explain returns an *Error that tells the user how to fix a Secret or ConfigMap that a RemoteAgent can't use.
// It returns nil if cause is nil.
func (p *Provider) Explain(ra *v1alpha1.RemoteAgent, ref *Reference, cause error) error {
	if cause == nil {
		return nil
	}

	var quoted []string
	for _, key := range ref.Keys {
		quoted = append(quoted, fmt.Sprintf("key %q", key))
	}
	keys := strings.Join(quoted, " and ")

	switch {
	case errors.Is(cause, ErrUnreadable):
		remedy := p.Grant(SecretReaderRole, ra.Namespace)
		return ref.newError(ra, v1alpha1.ReasonAccessDenied, cause, remedy)
	case errors.Is(cause, ErrNotFound):
		remedy := "create it with " + keys + ref.Creation(ra.Namespace)
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, cause, remedy)
	case errors.Is(cause, ErrKeyNotFound):
		remedy := fmt.Sprintf("name one of the keys that kubectl describe %s -n %s %s lists, or add %s%s",
			strings.ToLower(ref.Kind), ra.Namespace, ref.Name, keys, ref.Correction(ra.Namespace))
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, cause, remedy)
	default:
		remedy := "correct " + keys + ref.Correction(ra.Namespace)
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, cause, remedy)
	}
}

func (r Reference) newError(ra *v1alpha1.RemoteAgent, reason v1alpha1.Reason, cause error, remedy string) error {
	return &Error{
		Reason: reason,
		Kind:   r.Kind,
		Cause:  cause,
		Message: fmt.Sprintf("%s %q of RemoteAgent %q in namespace %s: %v. To fix this: %s",
			r.Kind, r.Name, ra.Name, ra.Namespace, cause, remedy),
	}
}

// Grant returns the kubectl command that binds a ClusterRole to the operator in a namespace.
func (p *Provider) Grant(role, namespace string) string {
	return fmt.Sprintf("kubectl create rolebinding -n %s %s --clusterrole=%s --user=%s",
		namespace, role, role, cmp.Or(p.Operator, defaultOperator))
}

// Creation returns a message suffix with the kubectl command that creates the object.
func (r Reference) Creation(namespace string) string {
	return r.formatCommand(namespace, "")
}

// Correction returns a message suffix with the kubectl command that replaces the referenced values. The command
// preserves the object's type and its other keys.
func (r Reference) Correction(namespace string) string {
	const patch = " --dry-run=client -o json | kubectl patch %s -n %s %s --patch-file=/dev/stdin"
	return r.formatCommand(namespace, fmt.Sprintf(patch, strings.ToLower(r.Kind), namespace, r.Name))
}

// formatCommand omits the command if the name or a key is invalid. Otherwise the author of a manifest could control
// what other users paste into a shell.
func (r Reference) formatCommand(namespace, suffix string) string {
	violations := validation.IsDNS1123Subdomain(r.Name)
	files := ""
	for _, key := range r.Keys {
		violations = append(violations, validation.IsConfigMapKey(key)...)
		files += " --from-file=" + key + "=FILE" // A literal would end up in the shell history.
	}
	if len(violations) > 0 {
		return fmt.Sprintf("; but no %s can have this name and key: correct the reference", r.Kind)
	}

	subcommands := map[string]string{KindSecret: "secret generic", KindConfigMap: "configmap"}
	return fmt.Sprintf(": kubectl create %s -n %s %s%s%s", subcommands[r.Kind], namespace, r.Name, files, suffix)
}
