// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"fmt"
	"sync"
	"testing"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
)

// Collector receives the managers' traces over OTLP.
type Collector struct {
	collectorpb.UnimplementedTraceServiceServer
	// URL is for OTEL_EXPORTER_OTLP_ENDPOINT, with the protocol grpc.
	URL   string
	t     testing.TB
	mu    sync.Mutex
	spans []Span
}

// Span is a received span with the id of the process that sent it.
type Span struct {
	*tracepb.Span
	Instance string
}

// Attribute returns the value of a string attribute, or "".
func (s Span) Attribute(name string) string { return findAttribute(s.Attributes, name) }

func findAttribute(attributes []*commonpb.KeyValue, name string) string {
	for _, attribute := range attributes {
		if attribute.Key == name {
			return attribute.Value.GetStringValue()
		}
	}
	return ""
}

// StartCollector runs a collector until the test ends.
func StartCollector(t testing.TB) *Collector {
	c := &Collector{t: t}
	server := grpc.NewServer()
	collectorpb.RegisterTraceServiceServer(server, c)
	c.URL = serveGRPC(t, server)
	return c
}

// Export implements collectorpb.TraceServiceServer.
func (c *Collector) Export(
	_ context.Context, r *collectorpb.ExportTraceServiceRequest,
) (*collectorpb.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, process := range r.ResourceSpans {
		instance := findAttribute(process.Resource.Attributes, "service.instance.id")
		for _, scope := range process.ScopeSpans {
			for _, span := range scope.Spans {
				c.spans = append(c.spans, Span{Span: span, Instance: instance})
			}
		}
	}
	return &collectorpb.ExportTraceServiceResponse{}, nil
}

// Spans returns the spans received so far.
func (c *Collector) Spans() []Span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]Span(nil), c.spans...)
}

// AwaitSpan waits for a span of this name, and returns the first.
func (c *Collector) AwaitSpan(name string) Span {
	c.t.Helper()
	var found Span
	Eventually(c.t, Patience, "a span "+name, func(context.Context) (bool, string) {
		names := ""
		for _, span := range c.Spans() {
			names += " " + span.Name
			if span.Name == name {
				found = span
				return true, names
			}
		}
		return false, fmt.Sprintf("spans:%s", names)
	})
	return found
}
