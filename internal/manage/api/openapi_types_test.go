package api

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// opaqueTypes are internal formats that may change in any release, so their fields are not described.
var opaqueTypes = []reflect.Type{reflect.TypeFor[cluster.State](), reflect.TypeFor[cluster.Report]()}

// commonFieldDocs describes the fields that many types have, so that each type need not repeat the comment.
var commonFieldDocs = map[string]string{
	"dry_run":  "Check the request and report its effects without changing anything.",
	"group":    "The name of the group.",
	"node":     "The name of the node.",
	"resource": "The name of the resource.",
}

// typeDescriber converts Go types to OpenAPI schemas by the rules of encoding/json, and adds their doc comments.
type typeDescriber struct {
	t        *testing.T
	schemas  map[string]object // components.schemas
	packages map[string]*packageDocs
}

func newTypeDescriber(t *testing.T) *typeDescriber {
	return &typeDescriber{t: t, schemas: map[string]object{}, packages: map[string]*packageDocs{}}
}

func schemaRef(name string) object { return object{"$ref": "#/components/schemas/" + name} }

// schemaName returns a name such as Status for a type of this package, and cluster.Event for other types.
func schemaName(t reflect.Type) string {
	return strings.TrimPrefix(path.Base(t.PkgPath())+"."+capitalize(t.Name()), "api.")
}

func (d *typeDescriber) schemaOf(t reflect.Type) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return d.schemaOf(t.Elem())
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "format": "int64", "description": "In nanoseconds."}
	case slices.Contains(opaqueTypes, t):
		return object{"type": "object", "description": "This internal format may change in any release."}
	case t.Implements(reflect.TypeFor[json.Marshaler]()):
		d.t.Fatalf("cannot describe %v, because it has its own JSON encoding", t)
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	}
	switch t.Kind() {
	case reflect.Struct:
		return d.structRef(t)
	case reflect.String:
		return d.stringSchema(t)
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": d.schemaOf(t.Elem())}
	case reflect.Slice, reflect.Array:
		if t == reflect.TypeFor[[]byte]() {
			return object{"type": "string", "format": "byte"}
		}
		return object{"type": "array", "items": d.schemaOf(t.Elem())}
	case reflect.Interface:
		return object{}
	}
	if zero := reflect.Zero(t); !zero.CanInt() && !zero.CanUint() {
		d.t.Fatalf("cannot describe %v", t)
	}
	return object{"type": "integer", "format": "int64"}
}

// requestSchemaOf is like schemaOf for the body of a request, in which the server rejects unknown fields.
func (d *typeDescriber) requestSchemaOf(t reflect.Type) object {
	ref := d.structRef(t)
	d.schemas[schemaName(t)]["additionalProperties"] = false
	return ref
}

// stringSchema lists the constants of a string type in its description. It does not use "enum", because a generated
// client would then reject the values that a later version adds.
func (d *typeDescriber) stringSchema(t reflect.Type) object {
	values := d.docsOf(t.PkgPath()).values[t.Name()]
	if len(values) == 0 {
		return object{"type": "string"}
	}
	description := d.typeSummary(t) + "\n\nKnown values:\n\n- " + strings.Join(values, "\n- ")
	d.schemas[schemaName(t)] = object{"type": "string", "description": strings.TrimSpace(description)}
	return schemaRef(schemaName(t))
}

func (d *typeDescriber) structRef(t reflect.Type) object {
	if t.Name() == "" {
		return d.structSchema(t)
	}
	name := schemaName(t)
	if d.schemas[name] == nil {
		d.schemas[name] = object{} // This ends the recursion of a type that contains itself.
		d.schemas[name] = withDescription(d.structSchema(t), d.typeSummary(t))
	}
	return schemaRef(name)
}

func (d *typeDescriber) structSchema(t reflect.Type) object {
	properties, isRequired := object{}, map[string]bool{}
	d.addFields(t, properties, isRequired)
	schema := object{"type": "object", "properties": properties}
	maps.DeleteFunc(isRequired, func(_ string, required bool) bool { return !required })
	if len(isRequired) > 0 {
		schema["required"] = slices.Sorted(maps.Keys(isRequired))
	}
	return schema
}

func (d *typeDescriber) addFields(t reflect.Type, properties object, isRequired map[string]bool) {
	// The fields of embedded structs come first, so that the struct's own fields replace them.
	isInlined := func(f reflect.StructField) bool {
		return f.Anonymous && f.Type.Kind() == reflect.Struct && f.Tag.Get("json") == ""
	}
	for field := range t.Fields() {
		if isInlined(field) {
			d.addFields(field.Type, properties, isRequired)
		}
	}
	for field := range t.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "-" || !field.IsExported() || isInlined(field) {
			continue
		}
		name = cmp.Or(name, field.Name)
		doc := cmp.Or(d.doc(t.PkgPath(), t.Name()+"."+field.Name), commonFieldDocs[name])
		schema := withDescription(d.schemaOf(field.Type), doc)
		isRequired[name] = !strings.Contains(options, "omitempty") && !strings.Contains(options, "omitzero")
		canBeNil := slices.Contains([]reflect.Kind{reflect.Slice, reflect.Map, reflect.Pointer}, field.Type.Kind())
		if isRequired[name] && canBeNil {
			schema = allowSiblings(schema)
			schema["nullable"] = true
		}
		properties[name] = schema
	}
}

// withDescription puts text in front of the description of a schema.
func withDescription(schema object, text string) object {
	if text == "" {
		return schema
	}
	schema = allowSiblings(schema)
	if existing, ok := schema["description"].(string); ok {
		text += " " + existing
	}
	schema["description"] = text
	return schema
}

// allowSiblings wraps a reference, because OpenAPI 3.0 ignores all keywords next to "$ref".
func allowSiblings(schema object) object {
	if schema["$ref"] == nil {
		return schema
	}
	return object{"allOf": []object{schema}}
}

// packageDocs holds the comments of one package.
type packageDocs struct {
	comments map[string]string   // by the name of a function or type, or by Type.Field
	values   map[string][]string // the string constants of each type, with their comments
}

func (d *typeDescriber) doc(pkg, name string) string { return d.docsOf(pkg).comments[name] }

// typeSummary returns the first sentence of the doc comment of a type. The rest is often meant for developers.
func (d *typeDescriber) typeSummary(t reflect.Type) string {
	return strings.TrimSpace(strings.SplitAfter(d.doc(t.PkgPath(), t.Name()), ". ")[0])
}

func (d *typeDescriber) docsOf(pkg string) *packageDocs {
	if d.packages[pkg] != nil {
		return d.packages[pkg]
	}
	docs := &packageDocs{comments: map[string]string{}, values: map[string][]string{}}
	d.packages[pkg] = docs
	dir, isOurs := strings.CutPrefix(pkg, "hacluster/")
	if !isOurs {
		return docs
	}
	files, err := filepath.Glob(filepath.Join("../../..", dir, "*.go"))
	if err != nil {
		d.t.Fatal(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			d.t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			docs.add(declaration)
		}
	}
	return docs
}

func (p *packageDocs) add(declaration ast.Decl) {
	if function, ok := declaration.(*ast.FuncDecl); ok {
		if name := function.Name.Name; !ast.IsExported(name) { // An exported method may have the name of a type.
			p.comments[name] = commentText(name, function.Doc)
		}
		return
	}
	group := declaration.(*ast.GenDecl)
	for _, spec := range group.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			p.addType(spec, cmp.Or(spec.Doc, group.Doc))
		case *ast.ValueSpec:
			p.addConstant(spec)
		}
	}
}

func (p *packageDocs) addType(spec *ast.TypeSpec, doc *ast.CommentGroup) {
	p.comments[spec.Name.Name] = commentText(spec.Name.Name, doc)
	structType, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range structType.Fields.List {
		for _, name := range field.Names {
			p.comments[spec.Name.Name+"."+name.Name] = commentText(name.Name, cmp.Or(field.Doc, field.Comment))
		}
	}
}

func (p *packageDocs) addConstant(spec *ast.ValueSpec) {
	typeName, isNamed := spec.Type.(*ast.Ident)
	if !isNamed || len(spec.Values) != 1 {
		return
	}
	literal, isLiteral := spec.Values[0].(*ast.BasicLit)
	if !isLiteral {
		return
	}
	value, err := strconv.Unquote(literal.Value)
	if err != nil || value == "" {
		return
	}
	entry := fmt.Sprintf("`%s`: %s", value, commentText(spec.Names[0].Name, cmp.Or(spec.Comment, spec.Doc)))
	p.values[typeName.Name] = append(p.values[typeName.Name], strings.TrimSuffix(entry, ": "))
}

var leadingNamePattern = regexp.MustCompile(`^(?:An? )?(\w+) (?:is |are |means that )?`)

// commentText turns a doc comment into a description. It removes the Go name from the beginning, so that "Reply is the
// response" becomes "The response".
func commentText(name string, comment *ast.CommentGroup) string {
	text := strings.Join(strings.Fields(comment.Text()), " ")
	if m := leadingNamePattern.FindStringSubmatch(text); m != nil && m[1] == name {
		text = text[len(m[0]):]
	}
	if text == "" {
		return ""
	}
	return capitalize(strings.TrimSuffix(text, ".") + ".")
}

func capitalize(s string) string { return strings.ToUpper(s[:1]) + s[1:] }
