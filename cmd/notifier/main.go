// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command notifier sends a notification for each question, stall, decision, failure and completion of a Delegation.
//
// It is a separate module because notifications-engine depends on the SDK of every service that it supports.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"k8s.io/klog/v2"
	kubeconfig "sigs.k8s.io/controller-runtime/pkg/client/config"

	"github.com/delegation-dev/delegation-operator/internal/version"
)

func main() {
	_, _ = memlimit.Set() // fails harmlessly outside a container

	configFile := flag.String("config", "", "Path to the configuration file that the Helm chart renders.")
	secretDir := flag.String("secret-dir", "", "Directory with a file for each $key in the configuration's services.")
	probes := flag.String("health-probe-bind-address", "0", "Address of /readyz, such as :8081; 0 for none.")
	version.AddFlag(flag.CommandLine)
	flag.Parse()

	if err := run(*configFile, *secretDir, *probes); err != nil {
		fmt.Fprintln(os.Stderr, "notifier:", err)
		os.Exit(1)
	}
}

func run(configFile, secretDir, probes string) error {
	if err := muteLibraries(); err != nil {
		return err
	}

	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, nil)))
	klog.SetSlogLogger(slog.Default())

	c, err := readConfig(configFile, secretDir)
	if err != nil {
		return err
	}

	cluster, err := kubeconfig.GetConfig()
	if err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	n, err := newNotifier(ctx, cluster, c)
	if err != nil {
		return err
	}

	if err := serveProbes(ctx, probes, n.ready.Load); err != nil {
		return err
	}
	return n.run(ctx)
}

// muteLibraries discards the output of loggers that captured os.Stderr during initialization. Some of the engine's
// services always log their URLs, which can contain passwords.
func muteLibraries() error {
	file, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	// After the swap, the captured pointer refers to the null device, and only the new one to standard error.
	*file, *os.Stderr = *os.Stderr, *file
	os.Stderr = file
	return nil
}
