// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package telemetry

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestNewReadsTheEnvironment(t *testing.T) {
	cases := map[string]struct {
		variable string
		value    string
		wantErr  string
	}{
		"tracing is off without an endpoint":    {variable: "OTEL_EXPORTER_OTLP_ENDPOINT"},
		"tracing is off if the SDK is disabled": {variable: "OTEL_SDK_DISABLED", value: "true"},
		"tracing is off without an exporter":    {variable: "OTEL_TRACES_EXPORTER", value: "none"},
		"the endpoint must be a URL": {
			variable: "OTEL_EXPORTER_OTLP_ENDPOINT",
			value:    "collector:4318",
			wantErr:  "set a URL",
		},
		"the endpoint must have no credentials": {
			variable: "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
			value:    "http://user:secret@collector",
			wantErr:  "without credentials",
		},
		"the protocol must be supported": {
			variable: "OTEL_EXPORTER_OTLP_PROTOCOL",
			value:    "http/json",
			wantErr:  "set http/protobuf or grpc",
		},
		"a resource attribute must have a value": {
			variable: "OTEL_RESOURCE_ATTRIBUTES",
			value:    "team",
			wantErr:  "key=value",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318")
			t.Setenv(tc.variable, tc.value)

			tracer, err := NewTracer(t.Context())

			if tracer != nil {
				t.Errorf("got the tracer %v, want none", tracer)
			}
			if tc.wantErr == "" && err != nil {
				t.Errorf("unexpected error: %v", err)
			}
			if !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("got the error %v, want it to contain %q", err, tc.wantErr)
			}
		})
	}
}

func TestSampledSpansAreExportedOverHTTP(t *testing.T) {
	const (
		alwaysOn  = "parentbased_always_on"
		alwaysOff = "parentbased_always_off"
		creator   = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
	)

	cases := map[string]struct {
		sampler      string
		traceparent  string
		wantExported bool
	}{
		"a sampled new trace is exported":               {sampler: alwaysOn, wantExported: true},
		"an unsampled new trace isn't exported":         {sampler: alwaysOff},
		"an invalid annotation starts a new trace":      {sampler: alwaysOn, traceparent: "invalid", wantExported: true},
		"a trace that the creator samples is exported":  {sampler: alwaysOff, traceparent: creator + "-01", wantExported: true},
		"a trace that the creator drops isn't exported": {sampler: alwaysOn, traceparent: creator + "-00"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			var received strings.Builder
			collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(&received, r.Body)
			}))
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
			t.Setenv("OTEL_TRACES_SAMPLER", tc.sampler)

			tracer, err := NewTracer(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			d := &v1alpha1.Delegation{}
			d.Annotations = map[string]string{v1alpha1.TraceparentAnnotation: tc.traceparent}

			tracer.StartTrace(t.Context(), d).End()
			_, endCall := tracer.Call(t.Context(), d, wire.SendMessage, 1)
			endCall(wire.Result{Outcome: wire.Refused, Detail: "the agent's words"})
			if err := tracer.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			collector.Close()

			if got := strings.Contains(received.String(), "SendMessage"); got != tc.wantExported {
				t.Errorf("the span is exported: %t, want %t", got, tc.wantExported)
			}
			if strings.Contains(received.String(), "the agent's words") {
				t.Errorf("the export reveals the agent's error text: %q", received.String())
			}
		})
	}
}

func TestPollLeavesASpanOnlyIfItHasNews(t *testing.T) {
	cases := map[string]struct {
		result    wire.Result
		wantSpans int
	}{
		"the task still works": {result: wire.Result{Task: &wire.Task{State: v1alpha1.TaskStateWorking}}},
		"the task has ended":   {result: wire.Result{Task: &wire.Task{State: v1alpha1.TaskStateCompleted}}, wantSpans: 1},
		"the poll has failed":  {result: wire.Result{Outcome: wire.Ambiguous}, wantSpans: 1},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			spans := tracetest.NewSpanRecorder()
			tracer := &Tracer{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))}
			d := &v1alpha1.Delegation{}
			d.Status.State = v1alpha1.TaskStateWorking
			tracer.StartTrace(t.Context(), d)

			_, endPoll := tracer.Call(t.Context(), d, wire.GetTask, 0)
			endPoll(tc.result)

			assert.Equal(t, "the spans", len(spans.Ended()), tc.wantSpans)
		})
	}
}
