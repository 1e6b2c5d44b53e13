// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command manager runs the delegation operator.
package main

import (
	"flag"
	stdlog "log"
	"log/slog"
	"os"
	"strings"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/cmd/manager/app"
	"github.com/delegation-dev/delegation-operator/internal/version"
)

// lowestLevel limits --log-level. Below it, client-go logs response bodies, which include Secrets.
const lowestLevel = slog.Level(-7)

func main() {
	setupGC()

	opts := &app.Options{}
	opts.Bind(flag.CommandLine)
	var level slog.Level
	flag.TextVar(&level, "log-level", slog.LevelInfo, "Lowest level to log: debug, info, warn or error.")
	version.AddFlag(flag.CommandLine)
	flag.Parse()

	log := setupLogging(level)

	if err := app.Run(ctrl.SetupSignalHandler(), opts); err != nil {
		log.Error(err, "the manager has stopped")
		os.Exit(1)
	}
}

// setupLogging routes the logs of controller-runtime, client-go, the standard library and OpenTelemetry to one JSON
// logger, and returns it.
func setupLogging(level slog.Level) logr.Logger {
	log := logr.FromSlogHandler(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: max(level, lowestLevel)}))

	ctrl.SetLogger(log)
	klog.SetLogger(log)
	stdlog.SetFlags(0)
	stdlog.SetOutput(unquotedWriter{log: log})
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Info("tracing failed", "error", err.Error())
	}))

	return log
}

// unquotedWriter logs the lines of the standard library up to their first quotation mark. net/http quotes what a server
// has sent, which may be a credential.
type unquotedWriter struct {
	log logr.Logger
}

// Write implements io.Writer.
func (w unquotedWriter) Write(line []byte) (int, error) {
	text, _, _ := strings.Cut(string(line), `"`)
	w.log.Info(strings.TrimSpace(text))
	return len(line), nil
}
