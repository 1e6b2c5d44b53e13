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

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// request is an encoded call.
type request struct {
	method string
	url    *url.URL
	header http.Header
	// body is the HTTP body. For gRPC it is the JSON form of grpcRequest, used to detect echoes in errors.
	body []byte

	// id is the id that the response must repeat. It is set only for JSON-RPC.
	id string
	// path is the suffix that the operation adds to the endpoint's URL. It is set only for HTTP+JSON.
	path string
	// grpcRequest is the message to send. It is set only for gRPC.
	grpcRequest proto.Message
	// grpcResponse receives the response to grpcRequest.
	grpcResponse proto.Message

	// messageID is the message's id on the wire. It is empty for other calls.
	messageID string
	// taskID is the task that a poll or a cancellation names. It is empty for other calls.
	taskID string
	// ping is true for the request of Client.Ping.
	ping bool
	// legacy is true for A2A 0.3.
	legacy bool
	// forwarded is true if the deduplicating proxy sent the request on behalf of a client.
	forwarded bool
	// confidential is CallOptions.Confidential.
	confidential bool

	// deadline is the time after which no part of a message is written. It is zero for idempotent calls.
	deadline time.Time
	// notAfter is SendOptions.NotAfter.
	notAfter time.Time
	// wait is SendOptions.Wait.
	wait *ResponseWait
	// transmission tracks the current round trip of a message. It is nil for idempotent calls.
	transmission *transmission
	// onWritten is SendOptions.OnWritten. If it is nil, the body is kept until the response arrives.
	onWritten func()
	// stream receives the events of a subscription. It is nil for other calls.
	stream *stream
}

// isMessage reports whether the request sends a message, and therefore must not be repeated.
func (r *request) isMessage() bool {
	return !r.deadline.IsZero()
}

// responseDeadline returns when the call with a message ends at the latest.
func (r *request) responseDeadline() time.Time {
	if r.wait == nil {
		return r.deadline
	}
	return r.wait.Deadline
}

// encode builds the request for params, which is one of the SDK's request types. It sets the tenant in params.
//
// The SDK's own client (a2a-go 2.7.0) isn't used, because it hides what the outcome depends on: the HTTP status, the
// headers, and whether anything was sent.
func (c *Client) encode(ctx context.Context, params any) (*request, error) {
	endpoint := c.config.Interface
	req := &request{
		method:       http.MethodPost,
		url:          c.url,
		header:       c.requestHeader(ctx, params),
		legacy:       endpoint.ProtocolVersion == wire.LegacyVersion,
		confidential: c.options.Confidential,
	}

	switch endpoint.ProtocolBinding {
	case bindingGRPC:
		return req, req.encodeGRPC(params, endpoint.Tenant)
	case bindingREST:
		return req, req.encodeREST(params, endpoint.Tenant)
	default:
		return req, req.encodeJSONRPC(params, endpoint.Tenant)
	}
}

// requestHeader returns the header of a request, without credentials.
func (c *Client) requestHeader(ctx context.Context, params any) http.Header {
	header := http.Header{
		"User-Agent": {"delegation-operator"},
		"Accept":     {"application/json"},
	}

	extensionsHeader := "X-" + a2a.SvcParamExtensions
	if c.config.Interface.ProtocolVersion != wire.LegacyVersion {
		header[a2a.SvcParamVersion] = []string{wire.CurrentVersion}
		extensionsHeader = a2a.SvcParamExtensions
	}

	extensions := c.config.Extensions
	if send, ok := params.(*a2a.SendMessageRequest); ok {
		validKey := send.Message.ID != "" && isHeaderValue(send.Message.ID)
		if c.config.Deduplicates && validKey {
			header.Set("Idempotency-Key", send.Message.ID)
		}
		if isHeaderValue(strings.Join(send.Message.Extensions, ",")) {
			extensions = slices.Concat(extensions, send.Message.Extensions)
		}
	}
	if len(extensions) > 0 {
		header[extensionsHeader] = []string{strings.Join(sortUnique(slices.Clone(extensions)), ",")}
	}

	if c.options.Session != "" && c.config.SessionHeader != "" {
		header.Set(c.config.SessionHeader, c.options.Session)
	}

	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(header))
	return header
}

// isHeaderValue reports whether a value is printable ASCII, which HTTP transmits unchanged.
func isHeaderValue(value string) bool {
	return !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' })
}

var errNoLegacyMethod = errors.New("A2A 0.3 has no such method over JSON-RPC")

// rpcRequest is the envelope of a JSON-RPC 2.0 call.
type rpcRequest struct {
	Version string `json:"jsonrpc"`
	Method  string `json:"method"`
	Params  any    `json:"params"`
	ID      string `json:"id"`
}

func (r *request) encodeJSONRPC(params any, tenant string) error {
	op := prepareOperation(params, tenant)

	method := op.name
	if r.legacy {
		method = op.legacyName
		params = convertToLegacy(params)
	}
	if method == "" {
		return errNoLegacyMethod
	}

	r.id = uuid.NewString()
	return r.setBody(rpcRequest{Version: "2.0", Method: method, Params: params, ID: r.id})
}

// encodeREST puts the tenant and the ids into the path, and the other params of a GET into the query.
func (r *request) encodeREST(params any, tenant string) error {
	op := prepareOperation(params, "")

	r.method = op.method
	r.url = r.url.JoinPath(tenant).JoinPath(op.path) // in a single JoinPath, ids would lose their escapes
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

func (r *request) setBody(value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}

	r.header.Set("Content-Type", "application/json")
	r.body = body
	return nil
}

func (r *request) encodeGRPC(params any, tenant string) error {
	op := prepareOperation(params, tenant)
	service := a2apb.File_a2av1_proto.Services().ByName("A2AService")
	method := service.Methods().ByName(protoreflect.Name(op.name))

	message, err := convertToProto(params, method.Input())
	if err != nil {
		return err
	}

	body, err := protojson.Marshal(message)
	if err != nil {
		return err
	}

	r.url = &url.URL{
		Scheme: r.url.Scheme,
		Host:   r.url.Host,
		Path:   fmt.Sprintf("/%s/%s", service.FullName(), method.Name()),
	}
	r.body = body
	r.grpcRequest = message
	r.grpcResponse = newProtoMessage(method.Output())
	return nil
}

// convertToProto converts params through their JSON form, which A2A 1.0 derives from its protocol buffers.
func convertToProto(params any, to protoreflect.MessageDescriptor) (proto.Message, error) {
	if send, ok := params.(*a2a.SendMessageRequest); ok {
		// JSON would drop empty metadata, and so change the message's bytes.
		return pbconv.ToProtoSendMessageRequest(send)
	}

	text, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}

	message := newProtoMessage(to)
	return message, protojson.Unmarshal(text, message)
}

func newProtoMessage(descriptor protoreflect.MessageDescriptor) proto.Message {
	messageType, _ := protoregistry.GlobalTypes.FindMessageByName(descriptor.FullName()) // a2apb registers all its types
	return messageType.New().Interface()
}

// convertToLegacy returns the A2A 0.3 form of params.
func convertToLegacy(params any) any {
	switch req := params.(type) {
	case *a2a.SendMessageRequest:
		return convertMessageToLegacy(*req)
	case *a2a.PushConfig:
		return a2av0.FromV1PushConfig(req)
	case *a2a.DeleteTaskPushConfigRequest:
		return a2av0.FromV1DeleteTaskPushConfigRequest(req)
	default:
		return params // the same as in A2A 1.0
	}
}

func convertMessageToLegacy(req a2a.SendMessageRequest) any {
	req.Message = inlineTextFiles(req.Message)
	params := a2av0.FromV1SendMessageRequest(&req)

	config := map[string]any{
		// A2A 0.2 requires this member, but the SDK omits it if it is empty. An empty list accepts everything.
		"acceptedOutputModes": append([]string{}, params.Config.AcceptedOutputModes...),
		"blocking":            params.Config.Blocking,
	}

	legacy := map[string]any{"configuration": config, "message": params.Message}
	if len(params.Metadata) > 0 {
		legacy["metadata"] = params.Metadata
	}

	return legacy
}

// inlineTextFiles joins adjacent text parts if the message has a text file. Text parts have no filename in A2A 0.3.
// Many of its agents ignore file parts, and some read only the first text. See TestTextFileJoinsItsNeighborsInA2A03.
func inlineTextFiles(message *a2a.Message) *a2a.Message {
	isTextFile := func(part *a2a.Part) bool { return isJoinableText(part) && part.Filename != "" }
	if !slices.ContainsFunc(message.Parts, isTextFile) {
		return message
	}

	var parts a2a.ContentParts
	for _, part := range message.Parts {
		last := len(parts) - 1
		followsText := last >= 0 && isJoinableText(parts[last])
		if followsText && isJoinableText(part) {
			parts[last] = a2a.NewTextPart(parts[last].Text() + "\n\n" + part.Text())
		} else {
			parts = append(parts, part)
		}
	}

	inlined := *message
	inlined.Parts = parts
	return &inlined
}

func isJoinableText(part *a2a.Part) bool {
	_, isText := part.Content.(a2a.Text)
	return isText && len(part.Metadata) == 0
}

// withSingleTextPart returns a message whose first part has all the texts. LangGraph's Agent Server 0.16 turns each
// text part into a chat message with the same id, which replaces the one before.
func withSingleTextPart(message *a2a.Message) *a2a.Message {
	var texts []string
	var others a2a.ContentParts
	for _, part := range message.Parts {
		if _, isText := part.Content.(a2a.Text); isText {
			texts = append(texts, part.Text())
		} else {
			others = append(others, part)
		}
	}
	if len(texts) < 2 {
		return message
	}

	joined := *message
	joined.Parts = slices.Insert(others, 0, a2a.NewTextPart(strings.Join(texts, "\n\n")))
	return &joined
}
