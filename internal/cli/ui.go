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
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/web"
)

// uiLimits allows large headers, because a login proxy forwards its session cookies along with the ID token.
var uiLimits = httpserver.Limits{Connections: 256, HeaderBytes: 32 << 10}

// uiCommand is kubectl delegation ui.
type uiCommand struct {
	*plugin
	// sharedAddress is where a shared web UI listens. It is empty for a local one.
	sharedAddress string
	namespaces    []string
	bucket        results.BucketConfig
}

func (p *plugin) ui() *cobra.Command {
	u := &uiCommand{plugin: p}
	c := &cobra.Command{
		Use:   "ui",
		Short: "Read questions and results, and reply, in a browser",
		Long: `Serve the web UI on this machine, with your own permissions, until you press Ctrl+C. The address that the
command prints works once. The web UI shows questions, jobs, results, schedules and agents.

To read, you need the view role. To reply, you need the delegation-operator-approver role. To cancel, retry or resolve
a job, you need the edit role.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return u.run(c.Context()) },
	}

	c.Flags().StringVar(&u.sharedAddress, "shared", "",
		"serve many users at this address, such as :8080, behind a login proxy; each request needs its own bearer token")
	c.Flags().StringSliceVar(&u.namespaces, "namespaces", nil,
		"additional namespaces for the inbox, for users who may read them but may not list namespaces")
	markFlagsRepeatable(c.Flags(), "namespaces")

	bucketFlags := flag.NewFlagSet("", flag.ContinueOnError)
	u.bucket.Bind(bucketFlags)
	c.Flags().AddGoFlagSet(bucketFlags)
	bucketFlags.VisitAll(func(f *flag.Flag) { markFlagRequires(c, f.Name, "shared") })
	return c
}

func (u *uiCommand) run(ctx context.Context) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", cmp.Or(u.sharedAddress, "127.0.0.1:0"))
	if err != nil {
		return err
	}

	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, WriteTimeout: 5 * time.Minute}
	if u.sharedAddress == "" {
		server.Handler, err = u.newLocalHandler(ctx, listener.Addr().String())
	} else {
		server.Handler, err = u.newSharedHandler(listener.Addr().String())
	}
	if err != nil {
		return errors.Join(err, listener.Close())
	}

	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()

	err = server.Serve(httpserver.Limit(server, listener, uiLimits))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// newLocalHandler returns a web UI that uses the kubeconfig's credentials, and prints its login address.
func (u *uiCommand) newLocalHandler(ctx context.Context, host string) (http.Handler, error) {
	configure := u.flags.WrapConfigFn
	u.flags.WrapConfigFn = func(config *rest.Config) *rest.Config {
		config = configure(config)
		streamlist.Wrap(config)
		return config
	}

	if err := u.connect(); err != nil {
		return nil, err
	}

	namespaces := append([]string{u.namespace}, u.namespaces...)
	handler, address, err := web.NewLocal(ctx, u.client, u.openBucket(), u.prompt, namespaces, host)
	if err != nil {
		return nil, err
	}

	u.note("Open this address in a browser. It works once. Ctrl+C stops the web UI.")
	u.printf("%s\n", address)
	return handler, nil
}

// newSharedHandler returns a web UI that uses each request's bearer token.
func (u *uiCommand) newSharedHandler(host string) (http.Handler, error) {
	bucket, err := u.bucket.Open()
	if err != nil {
		return nil, err
	}

	// Without any credential, client-go would ask for a password on the terminal.
	*u.flags.BearerToken = "unused"
	config, err := u.flags.ToRESTConfig()
	if err != nil {
		return nil, err
	}

	clientFor := func(token string) (client.WithWatch, error) {
		user := rest.AnonymousClientConfig(config) // drops the kubeconfig's credentials
		user.BearerToken = token
		streamlist.Wrap(user)
		return newClient(user)
	}

	u.note("Listening at http://%s/", host)
	return web.NewShared(clientFor, bucket, u.namespaces), nil
}
