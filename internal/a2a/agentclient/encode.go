// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1/pbconv"
	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// request is an encoded call.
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
	// path is what HTTP+JSON adds to the endpoint's URL; empty for other bindings.
	path string
	// isLegacy says that the request is one of A2A 0.3.
	isLegacy bool
	// isForwarded says that the proxy has passed the request on for a client.
	isForwarded bool
	// deadline is the end of a message's attempt. It is zero for calls that may be repeated.
	deadline time.Time
	// pushToken is the token for push notifications that a message offers; empty for none.
	pushToken string
	// onWritten is that of SendOptions; nil for a request that is kept until its response.
	onWritten func()
	// stream receives the events of a subscription; nil for other calls.
	stream *stream
}

// isMessage reports whether the request sends a message, which must not be repeated.
func (r *request) isMessage() bool { return !r.deadline.IsZero() }

// operation has the names of a call in each binding (A2A 1.0, section 5.3).
type operation struct {
	// name is the method of JSON-RPC and gRPC. legacyName is that of A2A 0.3; empty if it has none.
	name, legacyName string
	// method and path are those of HTTP+JSON. body is nil if the path and the query say everything.
	method, path string
	body         any
}

// findOperation returns the operation of one of the SDK's request types, and sets the tenant in it.
func findOperation(params any, tenant string) operation {
	const pushConfigs = "/pushNotificationConfigs"
	task := func(id a2a.TaskID) string { return "tasks/" + escapeSegment(string(id)) }
	empty := struct{}{} // some servers want a body with each POST
	switch r := params.(type) {
	case *a2a.SendMessageRequest:
		r.Tenant = tenant
		return operation{"SendMessage", "message/send", http.MethodPost, "message:send", r}
	case *a2a.GetTaskRequest:
		r.Tenant = tenant
		return operation{"GetTask", "tasks/get", http.MethodGet, task(r.ID), nil}
	case *a2a.ListTasksRequest:
		r.Tenant = tenant
		return operation{"ListTasks", "", http.MethodGet, "tasks", nil}
	case *a2a.CancelTaskRequest:
		r.Tenant = tenant
		return operation{"CancelTask", "tasks/cancel", http.MethodPost, task(r.ID) + ":cancel", empty}
	case *a2a.SubscribeToTaskRequest:
		r.Tenant = tenant
		return operation{"SubscribeToTask", "tasks/resubscribe", http.MethodPost, task(r.ID) + ":subscribe", empty}
	case *a2a.PushConfig:
		r.Tenant = tenant
		return operation{"CreateTaskPushNotificationConfig", "tasks/pushNotificationConfig/set",
			http.MethodPost, task(r.TaskID) + pushConfigs, r}
	case *a2a.DeleteTaskPushConfigRequest:
		r.Tenant = tenant
		return operation{"DeleteTaskPushNotificationConfig", "tasks/pushNotificationConfig/delete",
			http.MethodDelete, task(r.TaskID) + pushConfigs + "/" + escapeSegment(r.ID), nil}
	}
	panic(fmt.Sprintf("%T is not a request", params))
}

// escapeSegment keeps an id such as "../x" from changing the path.
func escapeSegment(id string) string {
	if strings.Trim(id, ".") == "" {
		return strings.ReplaceAll(id, ".", "%2E")
	}
	return strings.ReplaceAll(url.QueryEscape(id), "+", "%20")
}

// encode returns the request for one of the SDK's request types, and may change it. The SDK's own client hides what
// the outcome depends on: the HTTP status, the headers, and whether anything was sent.
func (c *Client) encode(ctx context.Context, params any) (*request, error) {
	endpoint := c.config.Interface
	req := &request{
		method: http.MethodPost, url: c.url, header: c.makeHeader(ctx, params),
		isLegacy: endpoint.ProtocolVersion == legacyVersion,
	}
	switch endpoint.ProtocolBinding {
	case bindingGRPC:
		return req, req.encodeGRPC(params, endpoint.Tenant)
	case bindingREST:
		return req, req.encodeREST(params, endpoint.Tenant)
	}
	return req, req.encodeJSONRPC(params, endpoint.Tenant)
}

var errNoLegacyMethod = errors.New("A2A 0.3 has no such method over JSON-RPC")

func (r *request) encodeJSONRPC(params any, tenant string) error {
	op := findOperation(params, tenant)
	if r.isLegacy {
		op.name, params = op.legacyName, convertToLegacy(params)
	}
	if op.name == "" {
		return errNoLegacyMethod
	}
	r.id = uuid.NewString()
	return r.setBody(struct {
		Version string `json:"jsonrpc"`
		Method  string `json:"method"`
		Params  any    `json:"params"`
		ID      string `json:"id"`
	}{"2.0", op.name, params, r.id})
}

// encodeREST puts the tenant and the ids into the path, and the other params of a GET into the query.
func (r *request) encodeREST(params any, tenant string) error {
	op := findOperation(params, "")
	r.method, r.url = op.method, r.url.JoinPath(tenant).JoinPath(op.path) // in one step, ids would lose their escapes
	r.path = (&url.URL{Path: "/"}).JoinPath(tenant, op.path).Path
	r.header.Set("Accept", "application/a2a+json, application/json")
	query := r.url.Query()
	if op.method == http.MethodGet {
		text, err := json.Marshal(params)
		if err != nil {
			return err
		}
		for name, value := range gjson.ParseBytes(text).ForEach {
			if name.Str != "id" {
				query.Set(name.Str, value.String())
			}
		}
	}
	r.url.RawQuery = query.Encode()
	if op.body == nil {
		return nil
	}
	return r.setBody(op.body)
}

func (r *request) setBody(value any) (err error) {
	r.header.Set("Content-Type", "application/json")
	r.body, err = json.Marshal(value)
	return err
}

func (r *request) encodeGRPC(params any, tenant string) (err error) {
	service := a2apb.File_a2av1_proto.Services().ByName("A2AService")
	method := service.Methods().ByName(protoreflect.Name(findOperation(params, tenant).name))
	path := fmt.Sprintf("/%s/%s", service.FullName(), method.Name())
	r.url, r.response = &url.URL{Scheme: r.url.Scheme, Host: r.url.Host, Path: path}, newProtoMessage(method.Output())
	if r.message, err = convertToProto(params, method.Input()); err != nil {
		return err
	}
	r.body, err = protojson.Marshal(r.message)
	return err
}

// convertToProto converts by way of JSON, which A2A 1.0 derives from its protocol buffers.
func convertToProto(params any, to protoreflect.MessageDescriptor) (proto.Message, error) {
	if send, ok := params.(*a2a.SendMessageRequest); ok {
		return pbconv.ToProtoSendMessageRequest(send) // JSON would drop empty metadata, and change the message's bytes
	}
	text, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	message := newProtoMessage(to)
	return message, protojson.Unmarshal(text, message)
}

func newProtoMessage(d protoreflect.MessageDescriptor) proto.Message {
	t, _ := protoregistry.GlobalTypes.FindMessageByName(d.FullName()) // a2apb registers all its types
	return t.New().Interface()
}

// convertToLegacy returns the params of A2A 0.3. Those of the other calls are the same as in A2A 1.0.
func convertToLegacy(params any) any {
	switch r := params.(type) {
	case *a2a.SendMessageRequest:
		return convertMessageToLegacy(*r)
	case *a2a.PushConfig:
		return a2av0.FromV1PushConfig(r)
	case *a2a.DeleteTaskPushConfigRequest:
		return a2av0.FromV1DeleteTaskPushConfigRequest(r)
	}
	return params
}

// convertMessageToLegacy always includes acceptedOutputModes, which A2A 0.2 requires and the SDK leaves out if empty.
// An empty list accepts everything.
func convertMessageToLegacy(r a2a.SendMessageRequest) any {
	r.Message = inlineTextFiles(r.Message)
	params := a2av0.FromV1SendMessageRequest(&r)
	config := map[string]any{
		"acceptedOutputModes": append([]string{}, params.Config.AcceptedOutputModes...), "blocking": params.Config.Blocking,
	}
	if push := params.Config.PushConfig; push != nil {
		config["pushNotificationConfig"] = push
	}
	return map[string]any{"configuration": config, "message": params.Message}
}

// inlineTextFiles joins the adjacent texts of a message that has a text file. A2A 0.3 has no named texts. Many of its
// agents ignore a file part, and some read only the first text.
func inlineTextFiles(message *a2a.Message) *a2a.Message {
	isText := func(p *a2a.Part) bool {
		_, ok := p.Content.(a2a.Text)
		return ok && len(p.Metadata) == 0
	}
	if !slices.ContainsFunc(message.Parts, func(p *a2a.Part) bool { return isText(p) && p.Filename != "" }) {
		return message
	}
	out := *message
	out.Parts = nil
	for _, part := range message.Parts {
		if last := len(out.Parts) - 1; last >= 0 && isText(out.Parts[last]) && isText(part) {
			out.Parts[last] = a2a.NewTextPart(out.Parts[last].Text() + "\n\n" + part.Text())
		} else {
			out.Parts = append(out.Parts, part)
		}
	}
	return &out
}

// makeHeader returns the header of a request, without credentials.
func (c *Client) makeHeader(ctx context.Context, params any) http.Header {
	header := http.Header{"User-Agent": {"delegation-operator"}, "Accept": {"application/json"}}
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
	if session := c.options.Session; session != "" && c.config.SessionHeader != "" {
		header.Set(c.config.SessionHeader, session)
	}
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(header))
	return header
}

// isHeaderValue reports whether HTTP allows a header value and shows it unchanged.
func isHeaderValue(value string) bool {
	return !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' })
}
