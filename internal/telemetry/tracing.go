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

const service = "delegation-operator"

// Tracer exports one OpenTelemetry trace for each Delegation. The traceparent is stored in an annotation, so the trace
// continues after a restart. Spans contain no message content and no headers.
//
// A nil Tracer makes no spans, and must not be shut down.
type Tracer struct{ *sdktrace.TracerProvider }

// NewTracer returns the Tracer that the OTEL_* environment variables describe; nil if they name no collector.
func NewTracer(ctx context.Context) (*Tracer, error) {
	endpoint := getExporterSetting("ENDPOINT")
	isDisabled := strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || os.Getenv("OTEL_TRACES_EXPORTER") == "none"
	if endpoint == "" || isDisabled {
		return nil, nil
	}
	if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.User != nil {
		return nil, errors.New("OTEL_EXPORTER_OTLP_ENDPOINT: set a URL without credentials, such as http://collector:4318")
	}
	about, err := resource.New(ctx,
		resource.WithService(), resource.WithAttributes(attribute.String("service.name", service)), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: set key=value pairs, separated by commas: %w", err)
	}
	var exporter sdktrace.SpanExporter
	switch protocol := getExporterSetting("PROTOCOL"); protocol {
	case "", "http/protobuf":
		exporter, err = otlptracehttp.New(ctx)
	case "grpc":
		exporter, err = otlptracegrpc.New(ctx)
	default:
		err = fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL is %q: set http/protobuf or grpc", protocol)
	}
	if err != nil {
		return nil, err
	}
	return &Tracer{sdktrace.NewTracerProvider(sdktrace.WithResource(about), sdktrace.WithBatcher(exporter))}, nil
}

func getExporterSetting(name string) string {
	return cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name))
}

// StartTrace starts a root span and sets the annotation of d, unless d already has a trace. The caller ends the span
// only after it has written d, so that a failed write exports nothing.
func (t *Tracer) StartTrace(ctx context.Context, d *v1alpha1.Delegation) trace.Span {
	if _, hasTrace := extractParent(ctx, d); t == nil || hasTrace {
		return noop.Span{}
	}
	ctx, span := t.Tracer(service).Start(ctx, "delegation", describe(d), trace.WithTimestamp(d.CreationTimestamp.Time))
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.TraceparentAnnotation, carrier["traceparent"])
	return span
}

// Call starts the span of a call to the agent. It returns the call's context and the function that ends the span.
// Attempt is 0 if the call sends no message.
func (t *Tracer) Call(
	ctx context.Context, d *v1alpha1.Delegation, operation wire.Operation, attempt int32,
) (context.Context, func(wire.Result)) {
	ctx, span := t.startChild(ctx, d, string(operation), trace.WithSpanKind(trace.SpanKindClient))
	return ctx, func(ex wire.Result) {
		span.SetAttributes(attribute.Int("a2a.attempt", int(attempt)),
			attribute.String("a2a.outcome", string(ex.Outcome)), attribute.String("a2a.reason", ex.Code))
		if ex.Outcome != wire.Accepted && ex.Outcome != wire.Absent {
			span.SetStatus(codes.Error, ex.Code)
		}
		span.End()
	}
}

// RecordFinish adds a span from the creation of a Delegation until now, with its last phase.
func (t *Tracer) RecordFinish(d *v1alpha1.Delegation) {
	_, span := t.startChild(context.Background(), d, "lifetime", trace.WithTimestamp(d.CreationTimestamp.Time))
	span.SetAttributes(attribute.String("delegation.phase", string(d.Status.Phase)))
	if d.Status.Phase != v1alpha1.PhaseCompleted {
		span.SetStatus(codes.Error, string(d.Status.Phase))
	}
	span.End()
}

// startChild starts a span in the trace of d. Without one it starts none: each poll would be a trace of its own.
func (t *Tracer) startChild(
	ctx context.Context, d *v1alpha1.Delegation, name string, option trace.SpanStartOption,
) (context.Context, trace.Span) {
	if parent, hasTrace := extractParent(ctx, d); t != nil && hasTrace {
		return t.Tracer(service).Start(parent, name, describe(d), option)
	}
	return ctx, noop.Span{}
}

func extractParent(ctx context.Context, d *v1alpha1.Delegation) (parent context.Context, hasTrace bool) {
	carrier := propagation.MapCarrier{"traceparent": d.Annotations[v1alpha1.TraceparentAnnotation]}
	parent = propagation.TraceContext{}.Extract(ctx, carrier)
	return parent, trace.SpanContextFromContext(parent).IsValid()
}

func describe(d *v1alpha1.Delegation) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("k8s.namespace.name", d.Namespace), attribute.String("delegation.name", d.Name),
		attribute.String("delegation.uid", string(d.UID)), attribute.String("delegation.agent", d.AgentKey().String()),
		attribute.String("a2a.message.id", record.Read(d).SentMessageID()), attribute.String("a2a.task.id", d.Status.TaskID))
}
