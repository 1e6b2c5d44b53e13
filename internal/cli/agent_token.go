// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// tokenKey is the key of the token in a Secret that the plugin creates.
const tokenKey = "token"

// prepareTokenSecret reads the token, and checks that its Secret may be written. That has to happen before the
// RemoteAgent is written, or the manager could send an unrelated Secret to the agent.
func (a *agentConnection) prepareTokenSecret(ctx context.Context, ra *v1alpha1.RemoteAgent) error {
	token, err := a.readToken(ctx)
	if err != nil {
		return err
	}

	secret := &corev1.Secret{Data: map[string][]byte{tokenKey: token}}
	secret.Namespace = ra.Namespace
	secret.Name = tokenSecretName(ra)
	a.tokenSecret = secret
	a.bearerRef = &v1alpha1.KeyReference{Name: secret.Name, Key: tokenKey}
	if a.dryRun == "client" {
		return nil
	}

	stored := &corev1.Secret{}
	if err := a.client.Get(ctx, client.ObjectKeyFromObject(secret), stored); err != nil {
		return client.IgnoreNotFound(err)
	}

	// The UID is ignored, because the garbage collector may not yet have deleted the Secret of a predecessor.
	isOwned := slices.ContainsFunc(stored.OwnerReferences, func(owner metav1.OwnerReference) bool {
		return owner.Kind == "RemoteAgent" && owner.Name == ra.Name
	})
	if !isOwned {
		return fmt.Errorf("a Secret named %s exists, and doesn't belong to RemoteAgent %s. "+
			"To use it, specify --bearer-from-secret %[1]s/KEY", stored.Name, ra.Name)
	}

	a.replacesToken = !bytes.Equal(stored.Data[tokenKey], token)
	secret.ObjectMeta = stored.ObjectMeta
	return nil
}

func (a *agentConnection) readToken(ctx context.Context) ([]byte, error) {
	_, content, err := a.readFile(ctx, a.tokenPath)
	if err != nil {
		return nil, err
	}

	token := bytes.TrimSpace(textutil.Decode(content))
	isInvalid := func(r rune) bool { return r > unicode.MaxASCII || unicode.IsControl(r) }
	if len(token) == 0 || bytes.ContainsFunc(token, isInvalid) {
		return nil, errors.New("the content must be only the token, as one line of ASCII text")
	}
	return token, nil
}

// tokenSecretName differs for each origin. A new URL and its token therefore take effect in one write of the
// RemoteAgent, and neither host ever receives the other's token.
func tokenSecretName(ra *v1alpha1.RemoteAgent) string {
	digest := sha256.Sum256([]byte(credentialOrigin(ra)))
	return fmt.Sprintf("%s-token-%x", ra.Name, digest[:4])
}

// credentialOrigin returns the origin to which the operator sends a RemoteAgent's credentials.
func credentialOrigin(ra *v1alpha1.RemoteAgent) string {
	address := ra.Spec.CardURL
	if len(ra.Spec.Interfaces) > 0 {
		address = ra.Spec.Interfaces[0].URL
	}

	u, err := url.Parse(address)
	if err != nil {
		return address // the API server rejects it
	}
	return u.Scheme + "://" + net.JoinHostPort(strings.ToLower(u.Hostname()), egress.Port(u))
}

// storeToken writes and prints the Secret from prepareTokenSecret, if there is one.
func (a *agentConnection) storeToken(ctx context.Context, owner *v1alpha1.RemoteAgent) error {
	secret := a.tokenSecret
	if secret == nil {
		return nil
	}

	operation, err := a.writeTokenSecret(ctx, owner)
	if err != nil {
		return fmt.Errorf("the token wasn't stored: %w", err)
	}

	// The manifest contains the token, so only a dry run prints it.
	if a.isForProgram() && !a.isDryRun() {
		return nil
	}
	if err := a.printWritten(secret, operation); err != nil {
		return err
	}
	if *a.output.OutputFormat == "yaml" {
		a.printf("---\n")
	}
	return nil
}

func (a *agentConnection) writeTokenSecret(
	ctx context.Context, owner *v1alpha1.RemoteAgent,
) (operation string, _ error) {
	if a.dryRun == "client" {
		return "created", nil
	}

	// Omit blockOwnerDeletion, for which some clusters require permission to update the owner's finalizers.
	secret := a.tokenSecret
	secret.OwnerReferences = []metav1.OwnerReference{
		{APIVersion: v1alpha1.GroupVersion.String(), Kind: "RemoteAgent", Name: owner.Name, UID: owner.UID},
	}

	if secret.ResourceVersion == "" {
		return "created", a.writer.Create(ctx, secret)
	}
	return "configured", a.writer.Update(ctx, secret)
}

// lacksAccess reports whether the manager isn't allowed to read the Secret that the user has specified.
func (a *agentConnection) lacksAccess(ra *v1alpha1.RemoteAgent) bool {
	isCurrent := ra.Status.ObservedGeneration == ra.Generation
	return isCurrent && a.bearerRef != nil && ra.Status.MissingAccess.SecretName == a.bearerRef.Name
}

// grantAccess lets the manager read the token's Secret, if the user agrees. Otherwise it prints the commands for an
// administrator. The subject comes from the status, which the admission policies let only the operator write.
func (a *agentConnection) grantAccess(ctx context.Context, ra *v1alpha1.RemoteAgent) error {
	access := ra.Status.MissingAccess
	name := state.GrantName(access.SecretName)

	a.note("The manager, %s, isn't allowed to read Secret %s.", access.User, access.SecretName)
	err := a.askConfirmation(ctx, "Let it read this one Secret?", "access wasn't granted")
	if err == nil {
		err = a.createGrant(ctx, metav1.ObjectMeta{Namespace: ra.Namespace, Name: name}, access)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}

	a.note("error: %v\nThe agent becomes ready once an administrator has run:", err)
	for _, command := range state.GrantCommands(a.prompt, ra) {
		a.note("  %s", command)
	}
	return exitError(state.Blocked)
}

// createGrant creates a Role and its RoleBinding. They are deleted with the RemoteAgent only if the Secret is, because
// other agents may use a Secret that the user manages.
func (a *agentConnection) createGrant(
	ctx context.Context, metadata metav1.ObjectMeta, access v1alpha1.MissingAccess,
) error {
	if a.tokenSecret != nil {
		metadata.OwnerReferences = a.tokenSecret.OwnerReferences
	}

	role := &rbacv1.Role{ObjectMeta: metadata}
	role.Rules = []rbacv1.PolicyRule{{
		APIGroups:     []string{corev1.GroupName},
		Resources:     []string{"secrets"},
		ResourceNames: []string{access.SecretName},
		Verbs:         []string{"get"},
	}}
	err := createUnlessPresent(ctx, a.client, role, &rbacv1.Role{}, func(stored *rbacv1.Role) bool {
		return equality.Semantic.DeepEqual(stored.Rules, role.Rules)
	})
	if err != nil {
		return err
	}

	binding := &rbacv1.RoleBinding{
		ObjectMeta: metadata,
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: role.Name},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: access.User}},
	}
	err = createUnlessPresent(ctx, a.client, binding, &rbacv1.RoleBinding{}, func(stored *rbacv1.RoleBinding) bool {
		return stored.RoleRef == binding.RoleRef && slices.Contains(stored.Subjects, binding.Subjects[0])
	})
	if err != nil {
		return err
	}

	a.note("Role and RoleBinding %s let the manager read the Secret.", role.Name)
	return nil
}

// createUnlessPresent creates wanted. If the name is taken, it reads that object into stored, and checks it.
func createUnlessPresent[T client.Object](
	ctx context.Context, c client.Client, wanted, stored T, isSuitable func(stored T) bool,
) error {
	createErr := c.Create(ctx, wanted)
	if !apierrors.IsAlreadyExists(createErr) {
		return createErr
	}

	if err := c.Get(ctx, client.ObjectKeyFromObject(wanted), stored); err != nil {
		return err
	}
	if !isSuitable(stored) {
		return fmt.Errorf("%w with other content, and has to be deleted first", createErr)
	}
	return nil
}
