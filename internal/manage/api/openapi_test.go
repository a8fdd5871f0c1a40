package api

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

var rewrite = flag.Bool("rewrite", false, "rewrite docs/schemas/openapi.json")

const openAPIFile = "../../../docs/schemas/openapi.json"

// This test generates the description. TestResponsesMatchOpenAPI in package agent compares it with real responses.
func TestOpenAPIIsCurrentAndValid(t *testing.T) {
	var want bytes.Buffer
	encoder := json.NewEncoder(&want)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(describeAPI(t)); err != nil {
		t.Fatal(err)
	}
	document, err := openapi3.NewLoader().LoadFromData(want.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if err := document.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile(openAPIFile, want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(openAPIFile); err != nil || !bytes.Equal(got, want.Bytes()) {
		t.Errorf("%s is out of date; run: go test ./internal/manage/api -rewrite", openAPIFile)
	}
}

// object is a JSON object of the description.
type object = map[string]any

const apiIntroduction = "The HTTP API of had, the agent of a failover cluster. hactl uses this API.\n\n" +
	"Connect to any member, either on the cluster port with a client certificate from `hactl user add`, or on the " +
	"local socket (`curl --unix-socket /run/had/had.sock http://localhost/v1/status`). The member forwards changes to " +
	"the leader. Each operation states the role that it requires: viewer, operator or admin.\n\n" +
	"A change may still be in progress when its response arrives. If a request has `dry_run` set to true, the leader " +
	"checks the request without changing anything.\n\n" +
	"Durations are integers in nanoseconds. Later versions may add fields and values, so ignore those that you do not " +
	"know. Rely on codes and not on messages, whose wording may change."

func describeAPI(t *testing.T) object {
	types := newTypeDescriber(t)
	paths := map[string]object{}
	for _, r := range routes {
		if paths[r.path] == nil {
			paths[r.path] = object{}
		}
		paths[r.path][strings.ToLower(r.method)] = describeRoute(t, types, r)
	}
	types.schemas["ErrorResponse"] = object{"type": "object", "required": []string{"error"},
		"properties": object{"error": types.schemaOf(reflect.TypeFor[Error]())}}
	failure := jsonContent(schemaRef("ErrorResponse"))
	return object{
		"openapi": "3.0.3",
		"info":    object{"title": "had API", "version": "1", "description": apiIntroduction},
		"servers": []object{{"url": "https://{address}:{port}", "variables": object{
			"address": object{"default": "localhost", "description": "Address of a member."},
			"port":    object{"default": "7400", "description": "The key `port` of had.toml."},
		}}},
		"paths": paths,
		"components": object{
			"schemas":   types.schemas,
			"responses": object{"Error": object{"description": describeErrorStatuses(), "content": failure}},
		},
	}
}

func describeErrorStatuses() string {
	text := "The request failed. The HTTP status follows from the error code:\n"
	for _, code := range slices.Sorted(maps.Keys(codeDefaults)) {
		if code != CodeUnreachable { // Only the client uses this code.
			text += fmt.Sprintf("\n- `%s`: %d", code, codeDefaults[code].status)
		}
	}
	return text
}

var pathParameterPattern = regexp.MustCompile(`\{(\w+)\}`)

func describeRoute(t *testing.T, types *typeDescriber, r route) object {
	doc := routeDoc(types, r)
	if doc == "" || r.response.Kind() == reflect.Interface {
		t.Errorf("%s %s: the handler needs a doc comment and a concrete result type", r.method, r.path)
	}
	summary, _, _ := strings.Cut(doc, ". ")
	success := object{"description": "The request succeeded.", "content": jsonContent(types.schemaOf(r.response))}
	responses := object{"200": success, "default": object{"$ref": "#/components/responses/Error"}}
	operation := object{
		"operationId": operationID(r),
		"tags":        []string{strings.Split(r.path, "/")[2]},
		"summary":     strings.TrimSuffix(summary, "."),
		"description": doc,
		"responses":   responses,
	}
	if r.role != noRoleRequired {
		operation["description"] = fmt.Sprintf("%s\n\nRequires the role %s.", doc, r.role)
		operation["x-required-role"] = r.role
	}
	if r.request != nil {
		operation["requestBody"] = object{"content": jsonContent(types.requestSchemaOf(r.request))}
	}
	var parameters []object
	for _, match := range pathParameterPattern.FindAllStringSubmatch(r.path, -1) {
		parameters = append(parameters, object{"name": match[1], "in": "path", "required": true,
			"description": "Identifies the " + match[1] + ".", "schema": object{"type": "string"}})
	}

	// The route table does not know about query parameters and additional responses.
	parameter := func(in, name string, schema object, description string) {
		parameters = append(parameters, object{"in": in, "name": name, "schema": schema, "description": description})
	}
	switch r.path {
	case "/v1/events":
		sequenceNumber := object{"type": "integer", "format": "int64", "minimum": 0}
		parameter("query", "since", sequenceNumber, "Return only the events with a higher sequence number (`seq`).")
		parameter("query", "follow", object{"type": "boolean"}, "Keep the connection open and send server-sent events.")
		parameter("header", "Last-Event-ID", sequenceNumber, "Replaces `since` when a client reconnects to the stream.")
		success["content"].(object)["text/event-stream"] = object{"schema": object{"type": "string",
			"description": "Each server-sent event has the sequence number as its `id`, and one event in JSON as its `data`."}}
	case "/v1/groups/{group}/uploads/{upload}/{file}/{offset}":
		operation["requestBody"] = object{"content": object{"application/octet-stream": object{
			"schema": object{"type": "string", "format": "binary"}}}}
	case "/v1/groups/{group}/latency":
		parameter("query", "at", object{"type": "string", "format": "date-time"},
			"The middle of the hour to return. The default is now.")
	case "/v1/groups/{group}/health":
		responses[strconv.Itoa(http.StatusServiceUnavailable)] = object{
			"description": "The group is not available on this node, or its status cannot be determined.",
			"content":     jsonContent(object{"oneOf": []object{types.schemaOf(r.response), schemaRef("ErrorResponse")}}),
		}
	}
	if parameters != nil {
		operation["parameters"] = parameters
	}
	return operation
}

// routeDoc returns the doc comment of the handler or, for a Request, of its type.
func routeDoc(types *typeDescriber, r route) string {
	if r.handler == nil {
		return types.doc(r.request.PkgPath(), r.request.Name())
	}
	name := runtime.FuncForPC(reflect.ValueOf(r.handler).Pointer()).Name()
	return types.doc(reflect.TypeFor[Server]().PkgPath(), name[strings.LastIndex(name, ".")+1:])
}

// operationID returns a name such as postGroupsByGroupMove for POST /v1/groups/{group}/move.
func operationID(r route) string {
	id := strings.ToLower(r.method)
	words := strings.NewReplacer("{", "by ", "}", "", "/", " ", "-", " ").Replace(strings.TrimPrefix(r.path, "/v1"))
	for word := range strings.FieldsSeq(words) {
		id += capitalize(word)
	}
	return id
}

func jsonContent(schema object) object { return object{"application/json": object{"schema": schema}} }
