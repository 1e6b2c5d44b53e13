// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// operation maps a call to each binding (A2A 1.0, section 5.3).
type operation struct {
	// name is the JSON-RPC and gRPC method.
	name string
	// legacyName is the JSON-RPC method in A2A 0.3, if there is one.
	legacyName string
	// method is the HTTP method in HTTP+JSON.
	method string
	// path is the HTTP+JSON path, relative to the endpoint.
	path string
	// body is the HTTP+JSON body. It is nil if the path and the query hold all params.
	body any
}

// emptyBody is sent with a POST that has no params, for servers that require a body.
type emptyBody struct{}

// prepareOperation sets the tenant in params, which is one of the SDK's request types, and returns its operation.
func prepareOperation(params any, tenant string) operation {
	switch req := params.(type) {
	case *a2a.SendMessageRequest:
		req.Tenant = tenant
		return operation{
			name:       "SendMessage",
			legacyName: "message/send",
			method:     http.MethodPost,
			path:       "message:send",
			body:       req,
		}
	case *a2a.GetTaskRequest:
		req.Tenant = tenant
		return operation{name: "GetTask", legacyName: "tasks/get", method: http.MethodGet, path: taskPath(req.ID)}
	case *a2a.ListTasksRequest:
		req.Tenant = tenant
		return operation{name: "ListTasks", method: http.MethodGet, path: "tasks"}
	case *a2a.CancelTaskRequest:
		req.Tenant = tenant
		return operation{
			name:       "CancelTask",
			legacyName: "tasks/cancel",
			method:     http.MethodPost,
			path:       taskPath(req.ID) + ":cancel",
			body:       emptyBody{},
		}
	case *a2a.SubscribeToTaskRequest:
		req.Tenant = tenant
		return operation{
			name:       "SubscribeToTask",
			legacyName: "tasks/resubscribe",
			method:     http.MethodPost,
			path:       taskPath(req.ID) + ":subscribe",
			body:       emptyBody{},
		}
	case *a2a.PushConfig:
		req.Tenant = tenant
		return operation{
			name:       "CreateTaskPushNotificationConfig",
			legacyName: "tasks/pushNotificationConfig/set",
			method:     http.MethodPost,
			path:       taskPath(req.TaskID) + "/pushNotificationConfigs",
			body:       req,
		}
	case *a2a.DeleteTaskPushConfigRequest:
		req.Tenant = tenant
		return operation{
			name:       "DeleteTaskPushNotificationConfig",
			legacyName: "tasks/pushNotificationConfig/delete",
			method:     http.MethodDelete,
			path:       taskPath(req.TaskID) + "/pushNotificationConfigs/" + escapeSegment(req.ID),
		}
	default:
		panic(fmt.Sprintf("%T is not a request", params))
	}
}

func taskPath(id a2a.TaskID) string {
	return "tasks/" + escapeSegment(string(id))
}

// escapeSegment escapes an id for use as a path segment, so that an id such as "../x" can't change the path.
func escapeSegment(id string) string {
	if strings.Trim(id, ".") == "" {
		return strings.ReplaceAll(id, ".", "%2E")
	}
	return strings.ReplaceAll(url.QueryEscape(id), "+", "%20")
}
