package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/test/report"
)

const (
	clusterPage = "../../docs/reference/cluster-toml.md"
	nodePage    = "../../docs/reference/had-toml.md"
)

// Each table of a file has a generated section in the manual, and so has each value of its key "type". Run the test
// with -rewrite to update the sections. A new table or type also needs a heading and the two markers in the page.
func TestManualListsKeys(t *testing.T) {
	checkKeySections(t, clusterPage, "top", "", schema.TableOf(clusterFileKeys()))
	checkKeySections(t, nodePage, "top", "", schema.TableOf(nodeFileKeys()))

	table := "\n| Probe type | `level` | `fall` | `rise` |\n|---|---|---|---|\n"
	for _, typ := range health.Types {
		table += fmt.Sprintf("| `%s` | `%s` | %d | %d |\n", typ.Kind, typ.Level, typ.Fall, typ.Rise)
	}
	report.CheckSection(t, clusterPage, "probe-defaults", table+"\n", *rewrite)
}

func checkKeySections(t *testing.T, page, section, prefix string, table schema.Type) {
	report.CheckSection(t, page, section, formatKeys(table.Keys()), *rewrite)
	for _, variant := range table.Variants() {
		report.CheckSection(t, page, section+"/"+variant.Name, formatKeys(variant.Keys), *rewrite)
	}
	for _, key := range table.Keys() {
		if key.Type.Keys() != nil {
			checkKeySections(t, page, prefix+key.Name, prefix+key.Name+".", key.Type)
		}
	}
}

// formatKeys describes keys in Markdown. It omits nested tables, which have their own sections.
func formatKeys(keys []schema.Key) string {
	var b strings.Builder
	for _, key := range keys {
		if key.Type.Keys() != nil {
			continue
		}
		fmt.Fprintf(&b, "\n#### `%s`\n\n%s\n", key.Name, report.WrapParagraph(report.Escape(key.Doc)))
		fmt.Fprintf(&b, "- Type: %s\n", formatType(key.Type.JSONSchema()))
		switch {
		case key.Required:
			b.WriteString("- Required\n")
		case key.Default != nil:
			fmt.Fprintf(&b, "- Default: %s\n", formatValue(key.DefaultValue()))
		default:
			fmt.Fprintf(&b, "- Default: %s\n", report.Escape(cmp.Or(key.DefaultDoc, "none")))
		}
		if key.Example != "" {
			fmt.Fprintf(&b, "- Example: `%s = %s`\n", key.Name, key.Example)
		}
	}
	return b.String() + "\n"
}

// formatValue returns a value as a code span. TOML writes strings, numbers, booleans and arrays as JSON does.
func formatValue(value any) string {
	text, _ := json.Marshal(value)
	return "`" + strings.ReplaceAll(string(text), `","`, `", "`) + "`"
}

// formatType names a type that is given as JSON Schema keywords.
func formatType(keywords map[string]any) string {
	for name, named := range map[string]schema.Type{"name": schema.Name, "duration": schema.Duration,
		"absolute path": schema.AbsolutePath, "command": schema.Command, "table of parameters": schema.Params} {
		if reflect.DeepEqual(keywords, named.JSONSchema()) {
			return name
		}
	}
	var choices []string
	switch {
	case keywords["enum"] != nil:
		for _, value := range reflect.ValueOf(keywords["enum"]).Seq2() {
			choices = append(choices, formatValue(value.Interface()))
		}
		return schema.FormatChoices(choices)
	case keywords["anyOf"] != nil:
		for _, alternative := range keywords["anyOf"].([]any) {
			choices = append(choices, formatType(alternative.(map[string]any)))
		}
		return schema.FormatChoices(choices)
	case keywords["items"] != nil:
		return "array (each element: " + formatType(keywords["items"].(map[string]any)) + ")"
	case keywords["additionalProperties"] != nil:
		return "table (each value: " + formatType(keywords["additionalProperties"].(map[string]any)) + ")"
	case keywords["minimum"] != nil:
		return fmt.Sprintf("integer from %d to %d", keywords["minimum"], keywords["maximum"])
	}
	return fmt.Sprint(keywords["type"])
}

func TestEveryKeyIsUsedInValidFile(t *testing.T) {
	for file, keys := range map[string]map[string][]string{"testdata/valid-node-relative.toml": nodeKeys(),
		"testdata/valid-everything.toml": clusterKeys()} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for table, names := range keys {
			for _, key := range names {
				if table == "group.resource.probe" && schema.TypesByKey(probeVariants())[key] != nil {
					continue // TestEveryProbeKeyIsParsed covers the type-specific keys.
				}
				if !regexp.MustCompile(`(?m)^\[*(group\.|group\.resource\.)?` + key + `(\]| =)`).Match(text) {
					t.Errorf("%s does not use %s of %s", file, key, table)
				}
			}
		}
	}
}
