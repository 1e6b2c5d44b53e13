// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/web"
)

// uiLimits allows large headers, because a login proxy forwards its session cookies along with the ID token.
var uiLimits = httpserver.Limits{Connections: 256, HeaderBytes: 32 << 10}

func (p *plugin) ui() *cobra.Command {
	var shared string
	var namespaces []string
	var bucket results.BucketConfig
	c := &cobra.Command{
		Use: "ui", Short: "Read questions and results, and reply, in a browser",
		Long: `Serve a web page on this machine, with your own rights, until you press Ctrl+C. The address that the command
prints works once. The page shows questions, jobs, results, schedules and agents.

To read, you need the role view. To reply, you need the role delegation-operator-approver. To cancel a job, retry it,
or decide about Unknown, you need the role edit.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if shared == "" && bucket.Name != "" {
				return errors.New("--bucket-name needs --shared: on your own machine, set the AWS_* variables")
			}
			listener, err := new(net.ListenConfig).Listen(c.Context(), "tcp", cmp.Or(shared, "127.0.0.1:0"))
			if err != nil {
				return err
			}
			server := &http.Server{ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, WriteTimeout: 5 * time.Minute}
			if shared == "" {
				server.Handler, err = p.newLocalPage(c.Context(), listener.Addr().String(), namespaces)
			} else {
				server.Handler, err = p.newSharedPage(listener.Addr().String(), bucket, namespaces)
			}
			if err != nil {
				return errors.Join(err, listener.Close())
			}
			defer context.AfterFunc(c.Context(), func() { _ = server.Close() })()
			if err := server.Serve(httpserver.Limit(server, listener, uiLimits)); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		},
	}
	c.Flags().StringVar(&shared, "shared", "",
		"serve many users at this address, such as :8080, behind a login proxy; each request needs its own bearer token")
	c.Flags().StringSliceVar(&namespaces, "namespaces", nil,
		"further namespaces for the inbox, for users who may read them but may not list namespaces")
	bucketFlags := flag.NewFlagSet("", flag.ContinueOnError)
	bucket.Bind(bucketFlags)
	c.Flags().AddGoFlagSet(bucketFlags)
	return c
}

func (p *plugin) newLocalPage(ctx context.Context, host string, namespaces []string) (http.Handler, error) {
	if err := p.connect(); err != nil {
		return nil, err
	}
	handler, address, err := web.NewLocal(ctx, p.client, append([]string{p.namespace}, namespaces...), host)
	if err == nil {
		p.note("Open this address in a browser. It works once. Ctrl+C stops the page.")
		p.printf("%s\n", address)
	}
	return handler, err
}

func (p *plugin) newSharedPage(host string, from results.BucketConfig, namespaces []string) (http.Handler, error) {
	bucket, err := from.Open()
	if err != nil {
		return nil, err
	}
	// Without any credential, client-go would ask for a password on the terminal.
	*p.flags.BearerToken = "unused"
	config, err := p.flags.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	p.note("Listening at http://%s/", host)
	return web.NewShared(func(token string) (client.WithWatch, error) {
		user := rest.AnonymousClientConfig(config) // drops every credential of the kubeconfig
		user.BearerToken = token
		return newClient(user)
	}, bucket, namespaces), nil
}
