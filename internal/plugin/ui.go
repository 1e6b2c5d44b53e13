// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/plugin/ui"
)

func (p *plugin) ui() *cobra.Command {
	var shared string
	var namespaces []string
	c := &cobra.Command{
		Use: "ui", Short: "Read questions and results, and reply, in a browser",
		Long: "Serve a web page on this machine, with your own rights, until you press Ctrl+C. The address that\n" +
			"the command prints works once. Reading needs the role view, replying delegation-operator-approver,\n" +
			"and deciding about Unknown edit.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if shared != "" {
				return p.serveSharedPage(c.Context(), shared, namespaces)
			}
			if namespaces != nil {
				return errors.New("--namespaces needs --shared: on your own machine, use -n NAMESPACE")
			}
			return p.serveLocalPage(c.Context())
		},
	}
	c.Flags().StringVar(&shared, "shared", "",
		"serve many users at this address, such as :8080, behind a login proxy; each request needs its own bearer token")
	c.Flags().StringSliceVar(&namespaces, "namespaces", nil,
		"with --shared: namespaces to offer to users who may read them but may not list namespaces")
	return c
}

func (p *plugin) serveLocalPage(ctx context.Context) error {
	if err := p.connect(); err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	handler, address, err := ui.NewLocal(ctx, p.client, p.namespace, listener.Addr().String())
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	p.note("Open this address in a browser. It works once. Ctrl+C stops the page.")
	_, _ = fmt.Fprintln(p.Out, address)
	return serve(ctx, listener, handler)
}

func (p *plugin) serveSharedPage(ctx context.Context, address string, namespaces []string) error {
	// Without any credential, client-go would ask for a password on the terminal.
	*p.flags.BearerToken = "unused"
	config, err := p.flags.ToRESTConfig()
	if err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("--shared: %w", err)
	}
	connect := func(token string) (client.WithWatch, error) {
		user := rest.AnonymousClientConfig(config) // drops every credential of the kubeconfig
		user.BearerToken = token
		return newClient(user)
	}
	p.note("Listening at http://%s/", listener.Addr())
	return serve(ctx, listener, ui.NewShared(connect, namespaces))
}

// serve serves until the context ends.
func serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, WriteTimeout: 5 * time.Minute,
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
