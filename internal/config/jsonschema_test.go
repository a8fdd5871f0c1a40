package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

var schemaFiles = map[string]func() ([]byte, error){
	"../../docs/schemas/cluster.schema.json": ClusterJSONSchema,
	"../../docs/schemas/had.schema.json":     NodeJSONSchema,
}

func TestJSONSchemasAreCurrent(t *testing.T) {
	for file, generate := range schemaFiles {
		want, err := generate()
		if err != nil {
			t.Fatal(err)
		}
		if *rewrite {
			if err := os.WriteFile(file, want, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is out of date; run: go test ./internal/config -rewrite", file)
		}
	}
}

// compileSchema compiles a generated schema, which also validates it against the meta-schema of its draft.
func compileSchema(t *testing.T, generate func() ([]byte, error)) *jsonschema.Schema {
	t.Helper()
	text, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", document); err != nil {
		t.Fatal(err)
	}
	compiled, err := compiler.Compile("schema.json")
	if err != nil {
		t.Fatal(err)
	}
	return compiled
}

// schemaSelector returns a function that returns the schema for a file from testdata or examples.
func schemaSelector(t *testing.T) func(file string) *jsonschema.Schema {
	node, cluster := compileSchema(t, NodeJSONSchema), compileSchema(t, ClusterJSONSchema)
	return func(file string) *jsonschema.Schema {
		if isNodeFile(file) {
			return node
		}
		return cluster
	}
}

// decodeTOML returns the content of a TOML text as JSON values, which is what an editor validates.
func decodeTOML(t *testing.T, text []byte) any {
	t.Helper()
	var values map[string]any
	if err := toml.Unmarshal(text, &values); err != nil {
		t.Fatal(err)
	}
	return asJSON(t, values)
}

func asJSON(t *testing.T, values any) any {
	t.Helper()
	text, err := json.Marshal(values)
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return document
}

func readFile(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestJSONSchemasAcceptValidFiles(t *testing.T) {
	schemaFor := schemaSelector(t)
	for _, file := range append(glob(t, "testdata/valid-*.toml", 4), glob(t, "../../examples/*/*.toml", 5)...) {
		if err := schemaFor(file).Validate(decodeTOML(t, readFile(t, file))); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestJSONSchemasRejectInvalidFiles(t *testing.T) {
	schemaFor := schemaSelector(t)
	// The other invalid files have only errors in the relations between keys, which a schema does not describe.
	for _, name := range []string{"address-missing", "addresses", "balancer", "durations", "empty", "empty-group",
		"failover-threshold", "fence", "kernel-lease", "names", "node-cluster-keys", "node-empty", "node-names-and-roles",
		"node-ports", "node-unknown-keys", "node-watchdog", "node-wrong-types", "notify", "persistent-state", "priority",
		"probes-fields", "probes-http", "probes-missing", "process", "resource-types", "restart",
		"standby-warm", "table-instead-of-array", "timing-profile", "unit-settings", "unknown-in-inline-tables",
		"unknown-keys", "wrong-types"} {
		file := "testdata/invalid-" + name + ".toml"
		if schemaFor(file).Validate(decodeTOML(t, readFile(t, file))) == nil {
			t.Errorf("%s: the schema accepts the file", file)
		}
	}
}

func TestJSONSchemaAppliesTheKeysOfEachType(t *testing.T) {
	compiled := compileSchema(t, ClusterJSONSchema)
	for resource, wantValid := range map[string]bool{
		`type = "systemd", unit = "a"`:                                           true,
		`type = "systemd"`:                                                       false,
		`type = "systemd", unit = "a", address = "10.0.0.5/24"`:                  false,
		`type = "address", address = "10.0.0.5"`:                                 false,
		`type = "windows-service", unit = "a", start = []`:                       true,
		`type = "script", start = [], stop = ["a"], status = ["a"]`:              false,
		`type = "systemd", unit = "a", probe = [{ type = "ajp" }]`:               true,
		`type = "systemd", unit = "a", probe = [{ type = "tcp" }]`:               false,
		`type = "systemd", unit = "a", probe = [{ type = "ajp", port = 65536 }]`: false,
		`type = "systemd", unit = "a", restart_delay = "5 s"`:                    false,
	} {
		text := fmt.Sprintf("name = \"lab\"\n[[group]]\nname = \"web\"\nresource = [{ name = \"app\", %s }]", resource)
		if err := compiled.Validate(decodeTOML(t, []byte(text))); (err == nil) != wantValid {
			t.Errorf("%s: got %v, want valid = %v", resource, err, wantValid)
		}
	}
}

// The parser reads each key with its own type, range and default. This test changes one key at a time in files that
// use every key, and verifies that the declarations agree with the parser.
func TestKeyDeclarationsAgreeWithTheParser(t *testing.T) {
	schemaFor := schemaSelector(t)
	for _, file := range []string{"testdata/valid-everything.toml", "testdata/valid-node-relative.toml"} {
		c := &agreementCheck{t: t, file: filepath.Base(file), schema: schemaFor(file), seen: map[string]bool{}}
		if err := toml.Unmarshal(readFile(t, file), &c.document); err != nil {
			t.Fatal(err)
		}
		c.checkTable("", c.document, c.schema)
	}
}

type agreementCheck struct {
	t        *testing.T
	file     string
	schema   *jsonschema.Schema
	document map[string]any
	seen     map[string]bool // the keys that have been checked
}

func (c *agreementCheck) checkTable(path string, table map[string]any, s *jsonschema.Schema) {
	for _, key := range slices.Sorted(maps.Keys(table)) {
		declared := declarationOf(s, table, key)
		if declared.Description == "" && s.Properties[key].Description == "" {
			c.t.Errorf("%s%s has no description", path, key)
		}
		if id := fmt.Sprint(path, key, " at ", declared.Location); !c.seen[id] {
			c.seen[id] = true
			c.checkKey(path+key, table, key, declared)
		}
		switch value := table[key].(type) {
		case map[string]any:
			if declared.Properties != nil {
				c.checkTable(path+key+".", value, declared)
			}
		case []map[string]any:
			for _, element := range value {
				c.checkTable(path+key+".", element, declared.Items.(*jsonschema.Schema))
			}
		}
	}
}

// declarationOf returns the schema of a key, taking the type of the table into account.
func declarationOf(s *jsonschema.Schema, table map[string]any, key string) *jsonschema.Schema {
	for _, variant := range s.AllOf {
		if *variant.If.Properties["type"].Const == table["type"] && variant.Then.Properties[key] != nil {
			return variant.Then.Properties[key]
		}
	}
	return s.Properties[key]
}

func (c *agreementCheck) checkKey(name string, table map[string]any, key string, declared *jsonschema.Schema) {
	original := table[key]
	defer func() { table[key] = original }()

	delete(table, key)
	withoutKey, errWithoutKey := c.parse()
	if err := c.validate(); err != nil && errWithoutKey == nil {
		c.t.Errorf("%s is optional for the parser, but not for the schema: %v", name, err)
	}
	if declared.Default != nil {
		table[key] = *declared.Default
		withDefault, err := c.parse()
		if (err == nil) != (errWithoutKey == nil) || !reflect.DeepEqual(withDefault, withoutKey) {
			c.t.Errorf("%s: the parser has another default than %v (%v)", name, table[key], err)
		}
	}

	// An editor must never mark a value that the parser accepts.
	values := []any{"", "a b", true, 1, []string{}}
	if declared.Minimum != nil {
		low, high := declared.Minimum.Num().Int64(), declared.Maximum.Num().Int64()
		values = append(values, low-1, high+1)
		for _, limit := range []int64{low, high} {
			table[key] = limit
			if _, err := c.parse(); err != nil {
				c.t.Errorf("%s: the parser rejects the declared limit %d: %v", name, limit, err)
			}
		}
	}
	for _, value := range values {
		table[key] = value
		if _, err := c.parse(); err == nil && c.validate() != nil {
			c.t.Errorf("%s: the parser accepts %#v, but the schema does not", name, value)
		}
	}
}

func (c *agreementCheck) parse() (any, error) {
	text, err := toml.Marshal(c.document)
	if err != nil {
		c.t.Fatal(err)
	}
	return parse(c.file, text)
}

func (c *agreementCheck) validate() error { return c.schema.Validate(asJSON(c.t, c.document)) }
