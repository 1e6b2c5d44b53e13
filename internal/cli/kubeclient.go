// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"sync"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// NewConfigFlags returns kubectl's global flags. Unlike in kubectl, they work with a pod's ServiceAccount.
func NewConfigFlags() *genericclioptions.ConfigFlags {
	flags := genericclioptions.NewConfigFlags(true)

	// Without a kubeconfig, client-go uses the ServiceAccount only if no flag such as --request-timeout has changed its
	// default configuration. See https://github.com/kubernetes/kubernetes/issues/93474.
	return flags.WithWrapConfigFn(func(config *rest.Config) *rest.Config {
		hasServer := *flags.APIServer != "" || config.Host != clientcmd.ClusterDefaults.Server
		pod, err := rest.InClusterConfig()
		if hasServer || err != nil {
			return config
		}

		pod.Timeout = config.Timeout
		pod.Impersonate = config.Impersonate
		if *flags.BearerToken != "" {
			pod.BearerToken = *flags.BearerToken
			pod.BearerTokenFile = ""
		}
		return pod
	})
}

// connect creates the client. It sends no request.
func (p *plugin) connect() error {
	config, err := p.flags.ToRESTConfig()
	if err != nil {
		return err
	}

	p.client, err = newClient(config)
	if err != nil {
		return err
	}
	p.tables, err = newTableClient(config)
	if err != nil {
		return err
	}

	p.writer = p.client
	if p.dryRun == "server" {
		p.writer = client.NewDryRunClient(p.client)
	}

	pod, err := rest.InClusterConfig()
	p.inCluster = err == nil && pod.Host == config.Host

	p.prompt = newPrompt(p.flags)
	p.namespace, p.hasNamespaceFlag, err = p.flags.ToRawKubeConfigLoader().Namespace()
	return err
}

var getScheme = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	utilruntime.Must(errors.Join(clientgoscheme.AddToScheme(s), v1alpha1.AddToScheme(s)))
	return s
})

// newClient returns a client that knows the few kinds in use, and so needs no discovery.
func newClient(config *rest.Config) (client.WithWatch, error) {
	m := meta.NewDefaultRESTMapper(nil)
	for _, kind := range []string{"Delegation", "DelegationReceipt", "DelegationSchedule", "RemoteAgent"} {
		m.Add(v1alpha1.GroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	for _, kind := range []string{"ConfigMap", "Pod", "Secret", "Service", "ServiceAccount"} {
		m.Add(corev1.SchemeGroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	for _, kind := range []string{"Role", "RoleBinding"} {
		m.Add(rbacv1.SchemeGroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	m.Add(authenticationv1.SchemeGroupVersion.WithKind("TokenReview"), meta.RESTScopeRoot)
	m.Add(authenticationv1.SchemeGroupVersion.WithKind("SelfSubjectReview"), meta.RESTScopeRoot)
	m.Add(authorizationv1.SchemeGroupVersion.WithKind("SelfSubjectAccessReview"), meta.RESTScopeRoot)
	m.Add(coordinationv1.SchemeGroupVersion.WithKind("Lease"), meta.RESTScopeNamespace)
	m.Add(corev1.SchemeGroupVersion.WithKind("Namespace"), meta.RESTScopeRoot)
	for _, kind := range []string{"ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"} {
		m.Add(admissionregistrationv1.SchemeGroupVersion.WithKind(kind), meta.RESTScopeRoot)
	}

	// Some commands make one request per object, and few at a time, so the client has no rate limit.
	config.QPS = -1
	config.UserAgent = v1alpha1.FieldManager

	return client.NewWithWatch(config,
		client.Options{Scheme: getScheme(), Mapper: m, FieldOwner: v1alpha1.FieldManager, FieldValidation: "Strict"})
}

func newTableClient(config *rest.Config) (rest.Interface, error) {
	config = rest.CopyConfig(config)
	config.APIPath = "/apis"
	config.GroupVersion = &v1alpha1.GroupVersion
	config.NegotiatedSerializer = clientgoscheme.Codecs.WithoutConversion()

	return rest.RESTClientFor(config)
}
