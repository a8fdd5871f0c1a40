package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"hacluster/test/report"
)

// The API reference in the manual is generated from the OpenAPI description. Run the test with -rewrite to update it.
func TestManualListsEndpoints(t *testing.T) {
	const page = "../../../docs/reference/api.md"
	description, err := json.Marshal(describeAPI(t))
	if err != nil {
		t.Fatal(err)
	}
	document, err := openapi3.NewLoader().LoadFromData(description)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, r := range routes {
		operation := document.Paths.Value(r.path).GetOperation(r.method)
		fmt.Fprintf(&b, "\n### `%s %s`\n\n", r.method, r.path)
		b.WriteString(report.WrapParagraph(report.Escape(operation.Description)))
		if rows := inputRows(operation); rows != "" {
			b.WriteString("\n| Input | Type | Description |\n|---|---|---|\n" + rows)
		}
	}
	report.CheckSection(t, page, "endpoints", b.String()+"\n", *rewrite)

	table := "\n| `code` | HTTP status |\n|---|---|\n"
	for _, code := range slices.Sorted(maps.Keys(codeDefaults)) {
		if code != CodeUnreachable { // Only the client uses this code.
			table += fmt.Sprintf("| `%s` | %d |\n", code, codeDefaults[code].status)
		}
	}
	report.CheckSection(t, page, "errors", table+"\n", *rewrite)
}

// inputRows returns one table row for each query parameter, header and body field of an operation.
func inputRows(operation *openapi3.Operation) (rows string) {
	add := func(label string, value *openapi3.Schema, description string) {
		kind := strings.Join(value.Type.Slice(), " or ")
		if kind == "" { // A field that refers to another schema has no type of its own.
			kind = "object"
		}
		rows += fmt.Sprintf("| %s | %s | %s |\n", label, kind, report.Escape(strings.Join(strings.Fields(description), " ")))
	}
	for _, p := range operation.Parameters {
		if p.Value.In != openapi3.ParameterInPath {
			add(fmt.Sprintf("`%s` (%s)", p.Value.Name, p.Value.In), p.Value.Schema.Value, p.Value.Description)
		}
	}
	if operation.RequestBody != nil && operation.RequestBody.Value.Content.Get("application/json") != nil {
		fields := operation.RequestBody.Value.Content.Get("application/json").Schema.Value.Properties
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			add("`"+name+"`", fields[name].Value, fields[name].Value.Description)
		}
	}
	return rows
}
