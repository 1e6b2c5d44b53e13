// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	a2agrpc "github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"
	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// request is a call as the SDK encodes it.
type request struct {
	// method, url, header and body are the HTTP request. The body of a gRPC call is the JSON form of its message.
	method string
	url    *url.URL
	header http.Header
	body   []byte
	// id is the JSON-RPC id, which the response repeats; empty for other bindings.
	id string
	// message and response are those of a gRPC call; nil for other bindings.
	message, response proto.Message
	// deadline is the end of a message's attempt. It is zero for calls that may be repeated.
	deadline time.Time
	// operation is the path that HTTP+JSON adds to the endpoint's URL; empty for other bindings.
	operation string
	// isLegacy says that the request is one of A2A 0.3.
	isLegacy bool
	// fix says what to set in the RemoteAgent if the agent doesn't have the method or the version.
	fix string
}

// isMessage reports whether the request sends a message, which must not be repeated.
func (r *request) isMessage() bool { return !r.deadline.IsZero() }

// legacyVersion is the version of the protocol before 1.0.
const legacyVersion = "0.3"

// encode lets the SDK encode a call, and records the request instead of sending it. The SDK's own client hides what the
// outcome depends on: the HTTP status, the headers, and whether anything was sent.
func (c *Client) encode(ctx context.Context, params any) (*request, error) {
	recorded := &recorder{}
	err := c.callSDK(ctx, c.newSDKTransport(&http.Client{Transport: recorded}, recorded), params)
	if !errors.Is(err, errRecorded) {
		return nil, cmp.Or(err, errors.New("the SDK made no request"))
	}
	req := &recorded.request
	req.header = c.makeHeader(ctx, params, req.header)
	req.fix = "set spec.interfaces[] to a binding and a version that the agent supports"
	switch c.config.Interface.ProtocolBinding {
	case bindingGRPC: // has its methods at the root of a host
		req.url = &url.URL{Scheme: c.url.Scheme, Host: c.url.Host, Path: req.url.Path}
		req.body, err = protojson.Marshal(req.message)
		return req, err
	case bindingREST:
		c.completeREST(req)
	case bindingJSONRPC:
		req.id = gjson.GetBytes(req.body, "id").String()
		req.fix = `set spec.interfaces[].protocolVersion to "0.3"`
		if c.config.Interface.ProtocolVersion == legacyVersion {
			req.isLegacy, req.fix = true, `set spec.interfaces[].protocolVersion to "1.0"`
		}
	}
	return req, nil
}

// newSDKTransport returns the SDK's client for the endpoint's binding and version. It sends over http or conn.
func (c *Client) newSDKTransport(client *http.Client, conn grpc.ClientConnInterface) a2aclient.Transport {
	switch {
	case c.config.Interface.ProtocolVersion == legacyVersion:
		return a2av0.NewJSONRPCTransport(a2av0.JSONRPCTransportConfig{URL: c.url.String(), Client: client})
	case c.config.Interface.ProtocolBinding == bindingGRPC:
		return a2agrpc.NewGRPCTransportFromClient(a2apb.NewA2AServiceClient(conn))
	case c.config.Interface.ProtocolBinding == bindingREST:
		return a2aclient.NewRESTTransport(c.url.JoinPath(c.config.Interface.Tenant), client)
	}
	return a2aclient.NewJSONRPCTransport(c.url.String(), client)
}

// callSDK calls the method that belongs to a request type, with a copy that is adapted to the binding.
func (c *Client) callSDK(ctx context.Context, t a2aclient.Transport, params any) (err error) {
	tenant, escape := c.adaptToPath()
	switch r := params.(type) {
	case *a2a.SendMessageRequest:
		out := *r
		out.Tenant = tenant
		if c.config.Interface.ProtocolVersion == legacyVersion {
			out.Message = turnNamedTextsIntoFiles(r.Message)
		}
		_, err = t.SendMessage(ctx, nil, &out)
	case *a2a.GetTaskRequest:
		_, err = t.GetTask(ctx, nil, &a2a.GetTaskRequest{Tenant: tenant, ID: escape(r.ID), HistoryLength: r.HistoryLength})
	case *a2a.CancelTaskRequest:
		_, err = t.CancelTask(ctx, nil, &a2a.CancelTaskRequest{Tenant: tenant, ID: escape(r.ID)})
	case *a2a.ListTasksRequest:
		out := *r
		out.Tenant = tenant
		_, err = t.ListTasks(ctx, nil, &out)
	case *a2a.PushConfig:
		out := *r
		out.Tenant, out.TaskID = tenant, escape(r.TaskID)
		_, err = t.CreateTaskPushConfig(ctx, nil, &out)
	case *a2a.DeleteTaskPushConfigRequest:
		err = t.DeleteTaskPushConfig(ctx, nil, &a2a.DeleteTaskPushConfigRequest{
			Tenant: tenant, TaskID: escape(r.TaskID), ID: string(escape(a2a.TaskID(r.ID))),
		})
	case *a2a.SubscribeToTaskRequest: // Subscribe has adapted it
		for _, err = range t.SubscribeToTask(ctx, nil, r) {
			break
		}
	}
	return err
}

// adaptToPath returns the tenant of a request, and how to write its ids. HTTP+JSON has both in the path.
func (c *Client) adaptToPath() (tenant string, escape func(a2a.TaskID) a2a.TaskID) {
	if c.config.Interface.ProtocolBinding == bindingREST {
		return "", escapeTaskID // newSDKTransport puts the tenant into the URL
	}
	return c.config.Interface.Tenant, func(id a2a.TaskID) a2a.TaskID { return id }
}

// escapeTaskID keeps an id such as "../x" from changing the path. It escapes twice, since the SDK unescapes once.
func escapeTaskID(id a2a.TaskID) a2a.TaskID {
	escaped := strings.ReplaceAll(url.QueryEscape(string(id)), "+", "%20")
	if strings.Trim(escaped, ".") == "" {
		escaped = strings.ReplaceAll(escaped, ".", "%2E")
	}
	return a2a.TaskID(url.PathEscape(escaped))
}

// turnNamedTextsIntoFiles keeps filenames: in A2A 0.3 only files have one (section 6.5), and the SDK drops the others.
func turnNamedTextsIntoFiles(message *a2a.Message) *a2a.Message {
	out := *message
	out.Parts = make(a2a.ContentParts, len(message.Parts))
	for i, part := range message.Parts {
		if text, ok := part.Content.(a2a.Text); ok && part.Filename != "" {
			file := *part
			file.Content = a2a.Raw(text)
			part = &file
		}
		out.Parts[i] = part
	}
	return &out
}

// completeREST adds what the SDK leaves out: the endpoint's query, and the body that some servers want with a POST.
func (c *Client) completeREST(req *request) {
	req.operation = strings.TrimPrefix(req.url.Path, strings.TrimRight(c.url.Path, "/"))
	query := c.url.Query()
	maps.Copy(query, req.url.Query())
	req.url.RawQuery = query.Encode()
	if req.method == http.MethodPost && len(req.body) == 0 {
		req.body = []byte("{}")
		req.header.Set("Content-Type", "application/json")
	}
}

// makeHeader returns the header of a request, without credentials.
func (c *Client) makeHeader(ctx context.Context, params any, sdk http.Header) http.Header {
	header := http.Header{"User-Agent": {"delegation-operator"}, "Accept": {"application/json"}}
	maps.Copy(header, sdk)
	extensions := "X-" + a2a.SvcParamExtensions
	if c.config.Interface.ProtocolVersion != legacyVersion {
		header[a2a.SvcParamVersion] = []string{string(a2a.Version)}
		extensions = a2a.SvcParamExtensions
	}
	uris := c.config.Extensions
	if send, ok := params.(*a2a.SendMessageRequest); ok {
		if c.config.Deduplicates && send.Message.ID != "" && isHeaderValue(send.Message.ID) {
			header.Set("Idempotency-Key", send.Message.ID)
		}
		if isHeaderValue(strings.Join(send.Message.Extensions, ",")) {
			uris = slices.Concat(uris, send.Message.Extensions)
		}
	}
	if len(uris) > 0 {
		header[extensions] = []string{strings.Join(slices.Compact(slices.Sorted(slices.Values(uris))), ",")}
	}
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(header))
	return header
}

// isHeaderValue reports whether HTTP allows a header value and shows it unchanged.
func isHeaderValue(value string) bool {
	return !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' })
}

// errRecorded ends a call of the SDK whose request is recorded.
var errRecorded = errors.New("the request is recorded")

// recorder stands in for the network under the SDK's client, for HTTP and for gRPC.
type recorder struct {
	grpc.ClientConnInterface // is nil, since streams are not recorded
	request                  request
}

// RoundTrip implements http.RoundTripper.
func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	r.request = request{method: req.Method, url: req.URL, header: req.Header}
	if req.Body != nil {
		var err error
		if r.request.body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
	}
	return nil, errRecorded
}

// Invoke implements grpc.ClientConnInterface.
func (r *recorder) Invoke(_ context.Context, method string, message, response any, _ ...grpc.CallOption) error {
	r.request = request{method: http.MethodPost, url: &url.URL{Path: method}}
	r.request.message, _ = message.(proto.Message)
	r.request.response, _ = response.(proto.Message)
	return errRecorded
}

// DescribeGetTask returns method, URL and body of a GetTask request, without credentials; "" if over 8 KiB.
func (c *Client) DescribeGetTask(taskID string) string {
	req, err := c.encode(context.Background(), &a2a.GetTaskRequest{ID: a2a.TaskID(taskID)})
	if err != nil {
		return ""
	}
	text := req.method + " " + req.url.String()
	if len(req.body) > 0 {
		// The same request has the same text: the JSON-RPC id is random, and so are the spaces of protojson.
		text += " " + strings.Replace(string(compactJSON(string(req.body))), `"`+req.id+`"`, `"1"`, 1)
	}
	if len(text) > 8<<10 {
		return ""
	}
	return text
}

// normalizeEndpoint returns an interface of a RemoteAgent with the names that the API uses, and its URL.
func normalizeEndpoint(i v1alpha1.AgentInterface) (v1alpha1.AgentInterface, *url.URL, error) {
	u, err := url.Parse(i.URL)
	if err != nil || u.Host == "" {
		return i, nil, errors.New("its URL isn't absolute")
	}
	i.ProtocolVersion = cmp.Or(i.ProtocolVersion, "1.0")
	return normalizeInterface(i, u)
}

// CanListTasks reports whether a protocol has ListTasks, which lookups need. A2A 0.3 over JSON-RPC doesn't.
func CanListTasks(i v1alpha1.AgentInterface) bool {
	i, _, err := normalizeEndpoint(i)
	return err == nil && i.ProtocolVersion != legacyVersion
}
