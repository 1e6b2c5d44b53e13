// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package controlplane runs etcd, kube-apiserver and kube-controller-manager in the background, on loopback, with RBAC.
// Unlike envtest's, this control plane can outlive its caller and restart with its data.
package controlplane

import (
	"context"
	"crypto"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"

	"github.com/delegation-dev/delegation-operator/test/util/child"
)

const (
	etcd              = "etcd"
	apiServer         = "kube-apiserver"
	controllerManager = "kube-controller-manager"
)

// Options describe one control plane.
type Options struct {
	// StateDir holds etcd's data, certificates, logs and pid files.
	StateDir string
	// Assets is the directory of the binaries.
	Assets string
	// Kubeconfig is the path at which Up writes an administrator's kubeconfig.
	Kubeconfig string
	// UnsafeNoFsync makes etcd faster, but its data may not survive a crash of the host.
	UnsafeNoFsync bool
	// ExitWithCaller kills the programs when the calling process ends. It works on Linux only.
	ExitWithCaller bool
	// Out receives progress messages.
	Out io.Writer
}

// Local is the control plane of make cluster-up and make demo.
var Local = Options{StateDir: ".local/cluster", Assets: "bin/k8s", Kubeconfig: ".local/kubeconfig", Out: os.Stdout}

// Up starts the programs that aren't running, and waits until the control plane is ready.
func Up(ctx context.Context, o Options) error {
	lock, err := o.lockFile("lock")
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()

	// The servers present one certificate, the clients the other.
	if err := errors.Join(o.ensureCertificate("localhost"), o.ensureCertificate("admin", "system:masters")); err != nil {
		return err
	}

	err = o.startAll(ctx)
	if err != nil && strings.Contains(err.Error(), "address already in use") {
		o.printf("another process took a port: trying other ports")
		err = errors.Join(o.stopAll(ctx), os.Remove(o.path("ports")), o.startAll(ctx))
	}
	if err != nil {
		return errors.Join(err, o.stopAll(context.WithoutCancel(ctx)))
	}

	kubeconfig, err := filepath.Abs(o.Kubeconfig)
	o.printf("the control plane is up: export KUBECONFIG=%s", kubeconfig)
	return err
}

// Down stops the control plane and removes its data and its kubeconfig.
func Down(ctx context.Context, o Options) error {
	lock, err := o.lockFile("lock")
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()

	if err := o.stopAll(ctx); err != nil {
		return err
	}

	o.printf("the control plane is down")
	return errors.Join(os.RemoveAll(o.Kubeconfig), os.RemoveAll(o.StateDir))
}

func (o Options) stopAll(ctx context.Context) error {
	return o.Stop(ctx, controllerManager, apiServer, etcd)
}

func (o Options) startAll(ctx context.Context) error {
	ports, err := o.ensurePorts(ctx)
	if err != nil {
		return err
	}
	etcdPort := ports[etcdPortIndex]
	peerPort := ports[peerPortIndex]
	apiPort := ports[apiServerPortIndex]

	api, err := o.writeKubeconfig("https://localhost:" + apiPort)
	if err != nil {
		return err
	}
	isServed := func(path string) func(context.Context) bool {
		return func(ctx context.Context) bool { return api.Get().AbsPath(path).Do(ctx).Error() == nil }
	}

	if err := o.ensureRunning(etcd, o.etcdArgs(etcdPort, peerPort)...); err != nil {
		return err
	}
	if err := o.ensureRunning(apiServer, o.apiServerArgs(apiPort, etcdPort)...); err != nil {
		return err
	}
	if err := o.Await(ctx, isServed("/readyz"), apiServer, etcd); err != nil {
		return err
	}

	if _, err := os.Stat(filepath.Join(o.Assets, controllerManager)); os.IsNotExist(err) {
		o.printf("no %s in %s: garbage collection and namespace deletion will not happen", controllerManager, o.Assets)
		return nil
	}
	if err := o.ensureRunning(controllerManager, o.controllerManagerArgs()...); err != nil {
		return err
	}
	return o.Await(ctx, isServed("/api/v1/namespaces/default/serviceaccounts/default"), controllerManager)
}

// etcdArgs requires a client certificate; otherwise every user of the machine could bypass RBAC.
func (o Options) etcdArgs(clientPort, peerPort string) []string {
	return []string{
		"--data-dir=" + o.path("etcd"),
		fmt.Sprint("--unsafe-no-fsync=", o.UnsafeNoFsync),
		"--enable-grpc-gateway=false",
		"--listen-client-urls=https://127.0.0.1:" + clientPort,
		"--advertise-client-urls=https://localhost:" + clientPort,
		"--cert-file=" + o.path("localhost.crt"),
		"--key-file=" + o.path("localhost.key"),
		"--client-cert-auth",
		"--trusted-ca-file=" + o.path("admin.crt"),
		"--listen-peer-urls=https://127.0.0.1:" + peerPort,
		"--peer-cert-file=" + o.path("localhost.crt"),
		"--peer-key-file=" + o.path("localhost.key"),
		"--peer-client-cert-auth",
		"--peer-trusted-ca-file=" + o.path("admin.crt"),
	}
}

func (o Options) apiServerArgs(port, etcdPort string) []string {
	return []string{
		"--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1",
		"--secure-port=" + port,
		"--endpoint-reconciler-type=none", // Endpoints can't hold a loopback address
		"--tls-cert-file=" + o.path("localhost.crt"),
		"--tls-private-key-file=" + o.path("localhost.key"),
		"--client-ca-file=" + o.path("admin.crt"),
		"--authorization-mode=RBAC",
		"--etcd-servers=https://localhost:" + etcdPort,
		"--etcd-cafile=" + o.path("localhost.crt"),
		"--etcd-certfile=" + o.path("admin.crt"),
		"--etcd-keyfile=" + o.path("admin.key"),
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + o.path("localhost.key"),
		"--service-account-signing-key-file=" + o.path("localhost.key"),
		"--service-cluster-ip-range=10.0.0.0/24",
		"--allow-privileged",
	}
}

func (o Options) controllerManagerArgs() []string {
	return []string{
		"--kubeconfig=" + o.Kubeconfig,
		"--leader-elect=false",
		"--secure-port=0",
		"--root-ca-file=" + o.path("localhost.crt"),
		"--use-service-account-credentials",
		"--service-account-private-key-file=" + o.path("localhost.key"),
	}
}

func (o Options) ensureRunning(name string, args ...string) error {
	if o.PID(name) != 0 {
		return nil
	}

	o.printf("starting %s, log %s", name, o.path(name+".log"))
	if err := o.Start(name, filepath.Join(o.Assets, name), args...); err != nil {
		return fmt.Errorf("%w: run `make control-plane`", err)
	}
	return nil
}

// The positions of the ports that ensurePorts returns.
const (
	etcdPortIndex = iota
	peerPortIndex
	apiServerPortIndex
	portCount
)

// ensurePorts returns three ports. It keeps them in a file, so that clients find the API server after a restart.
func (o Options) ensurePorts(ctx context.Context) ([]string, error) {
	saved, _ := os.ReadFile(o.path("ports")) // missing at the first start
	ports := strings.Fields(string(saved))
	for len(ports) < portCount {
		address, err := child.FreeAddress(ctx)
		if err != nil {
			return nil, err
		}
		_, port, _ := strings.Cut(address, ":")
		ports = append(ports, port)
	}

	return ports, os.WriteFile(o.path("ports"), []byte(strings.Join(ports, " ")), 0o600)
}

// ensureCertificate writes a self-signed NAME.crt and its NAME.key, unless they exist. Peers trust it directly.
func (o Options) ensureCertificate(name string, groups ...string) error {
	if _, err := os.Stat(o.path(name + ".crt")); err == nil {
		return nil
	}

	keyPEM, _, err := keyutil.LoadOrGenerateKeyFile(o.path(name + ".key"))
	if err != nil {
		return err
	}
	key, err := keyutil.ParsePrivateKeyPEM(keyPEM)
	if err != nil {
		return err
	}

	signed, err := cert.NewSelfSignedCACert(cert.Config{CommonName: name, Organization: groups}, key.(crypto.Signer))
	if err != nil {
		return err
	}
	return cert.WriteCert(o.path(name+".crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed.Raw}))
}

// writeKubeconfig writes a self-contained kubeconfig and returns a client that uses it.
func (o Options) writeKubeconfig(server string) (rest.Interface, error) {
	const name = "delegation-local"
	file := clientcmdapi.NewConfig()
	file.CurrentContext = name
	file.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: "admin"}
	file.Clusters[name] = &clientcmdapi.Cluster{Server: server, CertificateAuthority: o.path("localhost.crt")}
	file.AuthInfos["admin"] = &clientcmdapi.AuthInfo{
		ClientCertificate: o.path("admin.crt"),
		ClientKey:         o.path("admin.key"),
	}
	if err := errors.Join(clientcmdapi.FlattenConfig(file), clientcmd.WriteToFile(*file, o.Kubeconfig)); err != nil {
		return nil, err
	}

	config, err := clientcmd.BuildConfigFromFlags("", o.Kubeconfig)
	if err != nil {
		return nil, err
	}
	config.Timeout = 5 * time.Second
	return rest.UnversionedRESTClientFor(dynamic.ConfigFor(config))
}

func (o Options) path(name string) string { return filepath.Join(o.StateDir, name) }

func (o Options) printf(format string, args ...any) { _, _ = fmt.Fprintf(o.Out, format+"\n", args...) }
