package config

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/schema"
)

const manualPath = "../../docs/configuration.md"

// This test comes first, so that with -rewrite the next one sees the regenerated tables.
func TestProbeTablesInManualAreCurrent(t *testing.T) {
	const (
		beginMarker = "<!-- Generated from health.Types by: go test ./internal/config -rewrite -->\n"
		endMarker   = "<!-- End of generated tables -->\n"
	)
	manual, err := os.ReadFile(manualPath)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(manual), beginMarker)
	got, tail, found := strings.Cut(rest, endMarker)
	if !found {
		t.Fatalf("%s lacks the markers of the generated tables", manualPath)
	}
	want := "\n" + probeTypeTable() + "\nBy type:\n\n" + probeKeyTable() + "\n"
	if got == want {
		return
	}
	if !*rewrite {
		t.Fatalf("the probe tables in %s are out of date; run: go test ./internal/config -rewrite", manualPath)
	}
	if err := os.WriteFile(manualPath, []byte(head+beginMarker+want+endMarker+tail), 0o644); err != nil {
		t.Fatal(err)
	}
}

// probeTypeTable returns a Markdown table of the probe types with their defaults.
func probeTypeTable() string {
	table := "| type | default `level` | default `fall` | default `rise` |\n|---|---|---|---|\n"
	for _, typ := range health.Types {
		table += fmt.Sprintf("| %s | `%s` | `%d` | `%d` |\n", typ.Kind, typ.Level, typ.Fall, typ.Rise)
	}
	return table
}

// probeKeyTable returns a Markdown table of the type-specific keys. Types that define a key identically share a row.
func probeKeyTable() string {
	type row struct{ name, defaultText, doc string }
	var rows []row
	users := map[row][]string{}
	for _, typ := range health.Types {
		for _, key := range typ.Keys {
			r := row{key.Name, formatDefault(key), key.Doc}
			if users[r] == nil {
				rows = append(rows, r)
			}
			users[r] = append(users[r], string(typ.Kind))
		}
	}
	table := "| key | of type | default | meaning |\n|---|---|---|---|\n"
	for _, r := range rows {
		table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", r.name, strings.Join(users[r], ", "), r.defaultText, r.doc)
	}
	return table
}

// formatDefault returns the default of a key in Markdown.
func formatDefault(key schema.Key) string {
	switch {
	case key.Required:
		return "*required*"
	case key.Default != nil:
		return fmt.Sprintf("`%v`", key.DefaultValue())
	}
	return "*" + cmp.Or(key.DefaultDoc, "none") + "*"
}

// Every known key must have a row in the manual and appear in a valid test file, and every row must be a known key.
func TestEveryKeyIsUsedAndDocumented(t *testing.T) {
	doc, err := os.ReadFile(manualPath)
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string]string{}
	title := ""
	for _, line := range strings.Split(string(doc), "\n") {
		if strings.HasPrefix(line, "##") {
			title = strings.Trim(line, "# ")
		}
		sections[title] += line + "\n"
	}
	where := map[string]string{"node": "had.toml", "cluster": "cluster.toml"}
	for file, keys := range map[string]map[string][]string{"testdata/valid-node-relative.toml": nodeKeys(),
		"testdata/valid-everything.toml": clusterKeys()} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for kind, list := range keys {
			section := where[kind]
			if section == "" {
				section = tableTitle[kind]
			}
			for _, key := range list {
				if !strings.Contains(sections[section], "\n| `"+key+"` |") {
					t.Errorf("docs/configuration.md: no row for %s in section %q", key, section)
				}
				if kind == "group.resource.probe" && schema.TypesByKey(probeVariants())[key] != nil {
					continue // TestEveryProbeKeyIsParsed covers the type-specific keys.
				}
				if !regexp.MustCompile(`(?m)^\[*(group\.|group\.resource\.)?` + key + `(\]| =)`).Match(text) {
					t.Errorf("%s does not use %s of %s", file, key, kind)
				}
			}
			for _, row := range regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\|").FindAllStringSubmatch(sections[section], -1) {
				if !slices.Contains(list, row[1]) {
					t.Errorf("docs/configuration.md: %s has a row for %s, which is no key", section, row[1])
				}
			}
		}
	}
}
