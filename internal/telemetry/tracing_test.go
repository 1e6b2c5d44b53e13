// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package telemetry

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestNewReadsTheEnvironment(t *testing.T) {
	for _, c := range []struct{ name, value, wantError string }{
		{"OTEL_EXPORTER_OTLP_ENDPOINT", "", ""},
		{"OTEL_SDK_DISABLED", "true", ""},
		{"OTEL_TRACES_EXPORTER", "none", ""},
		{"OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4318", "set a URL"},
		{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://user:secret@collector", "without credentials"},
		{"OTEL_EXPORTER_OTLP_PROTOCOL", "http/json", "set http/protobuf or grpc"},
		{"OTEL_RESOURCE_ATTRIBUTES", "team", "key=value"},
	} {
		t.Run(c.name+"="+c.value, func(t *testing.T) {
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318")
			t.Setenv(c.name, c.value)
			tracer, err := NewTracer(t.Context())
			if tracer != nil || (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
				t.Errorf("tracer %v, error %v; want no tracer and error %q", tracer, err, c.wantError)
			}
		})
	}
}

func TestSampledSpansAreExportedOverHTTP(t *testing.T) {
	const creator = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
	for _, c := range []struct {
		name, sampler, annotation string
		isExported                bool
	}{
		{"new trace", "parentbased_always_on", "", true},
		{"new trace that isn't sampled", "parentbased_always_off", "", false},
		{"invalid annotation", "parentbased_always_on", "invalid", true},
		{"creator samples", "parentbased_always_off", creator + "-01", true},
		{"creator doesn't sample", "parentbased_always_on", creator + "-00", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var received strings.Builder
			collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(&received, r.Body)
			}))
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
			t.Setenv("OTEL_TRACES_SAMPLER", c.sampler)
			tracer, err := NewTracer(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			d := &v1alpha1.Delegation{}
			d.Annotations = map[string]string{v1alpha1.TraceparentAnnotation: c.annotation}
			tracer.StartTrace(t.Context(), d).End()
			_, end := tracer.Call(t.Context(), d, wire.SendMessage, 1)
			end(wire.Result{Outcome: wire.Refused, Detail: "the agent's words"})
			if err := tracer.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			collector.Close()
			got := received.String()
			if strings.Contains(got, "SendMessage") != c.isExported || strings.Contains(got, "the agent's words") {
				t.Errorf("the collector received %q", got)
			}
		})
	}
}
