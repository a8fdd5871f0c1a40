package arch

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the fields of the JSON into the manual")

// documentedFields lists the types that `hactl -o json` prints, with their headings in the manual.
var documentedFields = []struct{ file, name, heading string }{
	{"../../internal/api/status.go", "Status", "`status`"},
	{"../../internal/api/status.go", "Quorum", "`quorum`"},
	{"../../internal/incident/incident.go", "Description", "one of `incidents`; `last_outage`"},
	{"../../internal/api/status.go", "NodeStatus", "one of `nodes`, and of `node list`"},
	{"../../internal/cluster/pause.go", "Pause", "one of `pauses`"},
	{"../../internal/api/status.go", "GroupStatus", "one of `groups`, and of `group list`; `group show`"},
	{"../../internal/api/status.go", "StandbyStatus", "one of `standbys`"},
	{"../../internal/api/status.go", "ResourceStatus", "one of `resources`, and of `resource list`"},
	{"../../internal/balancer/status.go", "Server", "one of `balancers`, and of `balancer status`"},
	{"../../internal/balancer/status.go", "Member", "one of `members`"},
	{"../../internal/explain/upgrade.go", "Upgrade", "`cluster upgrade-status`"},
	{"../../internal/explain/upgrade.go", "UpgradeNode", "one of its `nodes`"},
	{"../../internal/cluster/reason.go", "Event", "`last_event`, and one of `events`"},
	{"../../internal/cluster/reason.go", "Reason", "`why` and `reason`"},
}

// The table of JSON fields in the manual is generated from the field comments. Run the test with -rewrite to
// update it.
func TestManualListsJSONFields(t *testing.T) {
	const begin, end = "<!-- fields -->\n", "<!-- /fields -->\n"
	text, err := os.ReadFile("../../docs/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(text), begin)
	had, after, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		t.Fatal("docs/cli.md has no place for the fields")
	}
	var b strings.Builder
	b.WriteString("| in | field | meaning |\n|---|---|---|\n")
	for _, d := range documentedFields {
		heading := d.heading
		for _, f := range fieldsOf(t, d.file, d.name) {
			fmt.Fprintf(&b, "| %s | `%s` | %s |\n", heading, f[0], strings.ReplaceAll(f[1], "|", `\|`))
			heading = ""
		}
	}
	if *rewrite {
		if err := os.WriteFile("../../docs/cli.md", []byte(before+begin+b.String()+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if b.String() != had {
		t.Errorf("the fields are (go test ./test/arch -run Manual -rewrite writes them):\n%s", &b)
	}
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
