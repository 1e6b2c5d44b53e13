// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// fieldManager identifies the plugin's writes, also in status.resolution.
const fieldManager = "kubectl-delegation"

// cluster is a client for the user's kubeconfig and flags.
type cluster struct {
	client.WithWatch
	namespace string
	// named says that the command line names the namespace.
	named bool
	// prompt formats suggested commands.
	prompt state.Prompt
}

func scheme() *runtime.Scheme {
	s := runtime.NewScheme()
	utilruntime.Must(clientgoscheme.AddToScheme(s))
	utilruntime.Must(v1alpha1.AddToScheme(s))
	return s
}

// mapper knows the few kinds that are used, so that nothing has to be discovered first.
func mapper() meta.RESTMapper {
	m := meta.NewDefaultRESTMapper(nil)
	for _, kind := range []string{"Delegation", "DelegationSchedule", "RemoteAgent"} {
		m.Add(v1alpha1.GroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	for _, kind := range []string{"ConfigMap", "Secret", "ServiceAccount"} {
		m.Add(corev1.SchemeGroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	m.Add(authenticationv1.SchemeGroupVersion.WithKind("TokenReview"), meta.RESTScopeRoot)
	m.Add(authenticationv1.SchemeGroupVersion.WithKind("SelfSubjectReview"), meta.RESTScopeRoot)
	m.Add(coordinationv1.SchemeGroupVersion.WithKind("Lease"), meta.RESTScopeNamespace)
	m.Add(corev1.SchemeGroupVersion.WithKind("Namespace"), meta.RESTScopeRoot)
	return m
}

// connect makes the client. No request is made yet.
func (p *plugin) connect() (*cluster, error) {
	namespace, named, err := p.namespace()
	if err != nil {
		return nil, explain(err)
	}
	config, err := p.flags.ToRESTConfig()
	if err != nil {
		return nil, explain(err)
	}
	config.UserAgent = fieldManager
	config.QPS = -1 // requests are sequential, and purge makes one per object
	c, err := client.NewWithWatch(config,
		client.Options{Scheme: scheme(), Mapper: mapper(), FieldOwner: fieldManager, FieldValidation: "Strict"})
	if err != nil {
		return nil, explain(err)
	}
	return &cluster{WithWatch: c, namespace: namespace, named: named, prompt: p.prompt()}, nil
}

func (p *plugin) namespace() (name string, named bool, err error) {
	return p.flags.ToRawKubeConfigLoader().Namespace()
}

// prompt has the namespace of a command without the -n and --context of this one.
func (p *plugin) prompt() state.Prompt {
	flags := genericclioptions.NewConfigFlags(false)
	flags.KubeConfig = p.flags.KubeConfig
	// The kubeconfig may have no current context. Then every suggested command names its namespace.
	namespace, _, err := flags.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		namespace = ""
	}
	return state.Prompt{Called: p.called, Namespace: namespace}
}

func (c *cluster) delegation(ctx context.Context, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	return d, explain(c.Get(ctx, client.ObjectKey{Namespace: c.namespace, Name: name}, d))
}

// parseNames returns the names in arguments such as delegation/NAME, dlg/NAME or NAME.
func parseNames(args []string) []string {
	var names []string
	for _, arg := range args {
		for _, kind := range []string{"delegations/", "delegation/", "dlg/", "delegation.a2a.delegation.dev/",
			"delegations.a2a.delegation.dev/",
			"remoteagents/", "remoteagent/", "ra/", "remoteagent.a2a.delegation.dev/", "remoteagents.a2a.delegation.dev/"} {
			arg = strings.TrimPrefix(arg, kind)
		}
		names = append(names, arg)
	}
	return names
}

// explain adds a remedy to an error of the API server.
func explain(err error) error {
	var status apierrors.APIStatus
	switch {
	case err == nil:
		return nil
	case clientcmd.IsEmptyConfig(err):
		return fmt.Errorf("%w: name a kubeconfig by --kubeconfig or KUBECONFIG", err)
	case !errors.As(err, &status):
		return err
	}
	details := status.Status().Details
	switch {
	case apierrors.IsNotFound(err) && (details == nil || details.Name == ""):
		return fmt.Errorf("the cluster has no %s kind (%w): install the operator with "+
			"kubectl apply --server-side -f dist/install.yaml", v1alpha1.GroupVersion.Group, err)
	case apierrors.IsNotFound(err):
		return fmt.Errorf("%w: kubectl get %s lists them; -n selects another namespace", err, details.Kind)
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w: ask for a role that grants it", err)
	case apierrors.IsConflict(err):
		return fmt.Errorf("%w: it changed meanwhile; check it, and run the command again", err)
	}
	return err
}
