// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const serviceName = "delegation-operator"

// Tracer exports one OpenTelemetry trace per Delegation. The traceparent (https://www.w3.org/TR/trace-context/) is
// stored in an annotation, so the trace survives a restart. Spans contain neither message content nor headers.
//
// A nil Tracer creates no spans, and must not be shut down.
type Tracer struct {
	*sdktrace.TracerProvider
}

// NewTracer returns a Tracer configured by the standard OTEL_* environment variables. It returns nil if they disable
// tracing or don't specify an endpoint. The protocol defaults to http/protobuf.
func NewTracer(ctx context.Context) (*Tracer, error) {
	endpoint := exporterSetting("ENDPOINT")
	if endpoint == "" || isTracingDisabled() {
		return nil, nil
	}

	endpointURL, err := url.Parse(endpoint)
	if err != nil || endpointURL.Host == "" || endpointURL.User != nil {
		return nil, errors.New(
			"OTEL_EXPORTER_OTLP_ENDPOINT: set a URL without credentials, such as http://collector:4318")
	}

	serviceResource, err := resource.New(ctx,
		resource.WithService(),
		resource.WithAttributes(attribute.String("service.name", serviceName)),
		resource.WithFromEnv(),
	)
	if err != nil {
		return nil, fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: set key=value pairs, separated by commas: %w", err)
	}

	exporter, err := newExporter(ctx, exporterSetting("PROTOCOL"))
	if err != nil {
		return nil, err
	}

	provider := sdktrace.NewTracerProvider(sdktrace.WithResource(serviceResource), sdktrace.WithBatcher(exporter))
	return &Tracer{TracerProvider: provider}, nil
}

func isTracingDisabled() bool {
	return strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || os.Getenv("OTEL_TRACES_EXPORTER") == "none"
}

// exporterSetting returns an OTLP exporter setting. The trace-specific variable overrides the generic one.
func exporterSetting(name string) string {
	return cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name))
}

func newExporter(ctx context.Context, protocol string) (sdktrace.SpanExporter, error) {
	switch protocol {
	case "", "http/protobuf":
		return otlptracehttp.New(ctx)
	case "grpc":
		return otlptracegrpc.New(ctx)
	default:
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL is %q: set http/protobuf or grpc", protocol)
	}
}

// StartTrace starts a root span and sets the traceparent annotation on d, unless d already has a trace. The caller must
// end the span only after persisting d, so that a failed write exports nothing.
func (t *Tracer) StartTrace(ctx context.Context, d *v1alpha1.Delegation) trace.Span {
	if t == nil {
		return noop.Span{}
	}
	if _, hasTrace := extractParent(ctx, d); hasTrace {
		return noop.Span{}
	}

	startTime := trace.WithTimestamp(d.CreationTimestamp.Time)
	ctx, span := t.Tracer(serviceName).Start(ctx, "delegation", spanAttributes(d), startTime)

	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.TraceparentAnnotation, carrier["traceparent"])

	return span
}

// Call starts a client span for a call to the agent. It returns the context for the call, and a function that ends the
// span with the call's result. attempt is 0 for calls that don't send a message.
func (t *Tracer) Call(
	ctx context.Context, d *v1alpha1.Delegation, operation wire.Operation, attempt int32,
) (context.Context, func(wire.Result)) {
	if operation == wire.GetTask {
		return ctx, t.startPoll(d)
	}

	ctx, span := t.startChild(ctx, d, string(operation), trace.WithSpanKind(trace.SpanKindClient))
	return ctx, func(result wire.Result) { endCall(span, attempt, result) }
}

// startPoll returns a function that records a poll, unless that has found the task in its known state. The span is
// created afterwards, so the agent gets no traceparent that refers to a span which is never exported.
func (t *Tracer) startPoll(d *v1alpha1.Delegation) func(wire.Result) {
	start := trace.WithTimestamp(time.Now())

	return func(result wire.Result) {
		if result.Task != nil && result.Task.State == d.Status.State {
			return
		}

		kind := trace.WithSpanKind(trace.SpanKindClient)
		_, span := t.startChild(context.Background(), d, string(wire.GetTask), kind, start)
		endCall(span, 0, result)
	}
}

func endCall(span trace.Span, attempt int32, result wire.Result) {
	span.SetAttributes(
		attribute.Int("a2a.attempt", int(attempt)),
		attribute.String("a2a.outcome", string(result.Outcome)),
		attribute.String("a2a.reason", result.Code),
	)
	if result.Outcome != wire.Accepted && result.Outcome != wire.Absent {
		span.SetStatus(codes.Error, result.Code)
	}

	span.End()
}

// RecordFinish records a span from the creation of a Delegation until now, with its final phase.
func (t *Tracer) RecordFinish(d *v1alpha1.Delegation) {
	_, span := t.startChild(context.Background(), d, "lifetime", trace.WithTimestamp(d.CreationTimestamp.Time))
	defer span.End()

	span.SetAttributes(attribute.String("delegation.phase", string(d.Status.Phase)))
	if !record.HasSucceeded(&d.Status) {
		span.SetStatus(codes.Error, string(d.Status.Phase))
	}
}

// startChild starts a span in the Delegation's trace.
func (t *Tracer) startChild(
	ctx context.Context, d *v1alpha1.Delegation, name string, options ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if t == nil {
		return ctx, noop.Span{}
	}

	// Without a parent, every poll would become a separate trace.
	parent, hasTrace := extractParent(ctx, d)
	if !hasTrace {
		return ctx, noop.Span{}
	}

	return t.Tracer(serviceName).Start(parent, name, append(options, spanAttributes(d))...)
}

// extractParent returns a context that carries the span from the Delegation's traceparent annotation.
func extractParent(ctx context.Context, d *v1alpha1.Delegation) (parent context.Context, hasTrace bool) {
	carrier := propagation.MapCarrier{"traceparent": d.Annotations[v1alpha1.TraceparentAnnotation]}
	parent = propagation.TraceContext{}.Extract(ctx, carrier)
	return parent, trace.SpanContextFromContext(parent).IsValid()
}

func spanAttributes(d *v1alpha1.Delegation) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("k8s.namespace.name", d.Namespace),
		attribute.String("delegation.name", d.Name),
		attribute.String("delegation.uid", string(d.UID)),
		attribute.String("delegation.agent", d.AgentKey().String()),
		attribute.String("a2a.message.id", record.Read(d).SentMessageID()),
		attribute.String("a2a.task.id", d.Status.TaskID),
	)
}
