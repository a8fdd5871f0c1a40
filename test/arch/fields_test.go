package arch

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"hacluster/test/report"
)

var rewrite = flag.Bool("rewrite", false, "write the fields of the JSON into the manual")

// documentedTypes lists the types that `hactl -o json` prints, with their headings in the manual and where they appear.
var documentedTypes = []struct{ file, name, heading, where string }{
	{"internal/manage/api/status.go", "Status", "Status", "The output of `hactl status`."},
	{"internal/manage/api/status.go", "Quorum", "Quorum", "The field `quorum` of the status."},
	{"internal/core/incident/incident.go", "Description", "Incident",
		"An element of `incidents` in the status, and the field `last_outage` of a group."},
	{"internal/manage/api/status.go", "NodeStatus", "Node", "An element of `nodes` in the status, and of `hactl node list`."},
	{"internal/core/cluster/pause.go", "Pause", "Pause", "An element of `pauses` in a node."},
	{"internal/manage/api/status.go", "GroupStatus", "Group",
		"An element of `groups` in the status and of `hactl group list`, and the output of `hactl group show`."},
	{"internal/manage/api/status.go", "StandbyStatus", "Standby", "An element of `standbys` in a group."},
	{"internal/manage/api/status_mirror.go", "MirrorStatus", "Mirror", "An element of `mirrors` in a group."},
	{"internal/manage/api/status.go", "ResourceStatus", "Resource",
		"An element of `resources` in a group, and of `hactl resource list`."},
	{"internal/core/incident/history.go", "Uptime", "Uptime", "The field `uptime` of a group."},
	{"internal/app/balancer/status.go", "Server", "Balancer",
		"An element of `balancers` in the status, and of `hactl balancer status`."},
	{"internal/app/balancer/status.go", "Member", "Balancer member", "An element of `members` in a balancer."},
	{"internal/manage/explain/explain.go", "Explanation", "Explanation",
		"The output of `hactl why`, which also has the fields [`move`](#move) and [`excerpts`](#excerpt)."},
	{"internal/manage/api/api.go", "Excerpt", "Excerpt", "An element of `excerpts` in the output of `hactl why`."},
	{"internal/manage/explain/upgrade.go", "Upgrade", "Upgrade", "The output of `hactl cluster upgrade-status`."},
	{"internal/manage/explain/upgrade.go", "UpgradeNode", "Upgrade node", "An element of `nodes` in an upgrade."},
	{"internal/core/cluster/reason.go", "Event", "Event",
		"An element of `hactl events`, and the field `last_event` of the status."},
	{"internal/core/cluster/reason.go", "Reason", "Reason", "The field `reason` of an event, and the field `why` of a group."},
}

// The JSON fields in the manual are generated from the field comments. Run the test with -rewrite to update them.
func TestManualListsJSONFields(t *testing.T) {
	t.Chdir("../..")
	var b strings.Builder
	for _, d := range documentedTypes {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n| Field | Description |\n|---|---|\n", d.heading, d.where)
		fields := fieldsOf(t, d.file, d.name)
		if fields == nil {
			t.Errorf("%s does not declare %s", d.file, d.name)
		}
		for _, f := range fields {
			fmt.Fprintf(&b, "| `%s` | %s |\n", f[0], report.Escape(f[1]))
		}
	}
	report.CheckSection(t, "docs/reference/json-output.md", "fields", b.String()+"\n", *rewrite)
}

// fieldsOf returns the JSON name and the comment of each field of a struct.
func fieldsOf(t *testing.T, file, name string) (out [][2]string) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || spec.Name.Name != name {
			return true
		}
		for _, field := range spec.Type.(*ast.StructType).Fields.List {
			if len(field.Names) == 0 { // JSON flattens an embedded struct.
				out = append(out, fieldsOf(t, file, field.Type.(*ast.Ident).Name)...)
				continue
			}
			if !field.Names[0].IsExported() {
				continue
			}
			tag, _ := strconv.Unquote(field.Tag.Value)
			key, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
			comment := strings.Join(strings.Fields(field.Doc.Text()+" "+field.Comment.Text()), " ")
			if comment == "" {
				t.Errorf("%s.%s has no comment that says what it is", name, field.Names[0])
			}
			out = append(out, [2]string{key, comment})
		}
		return false
	})
	return out
}
