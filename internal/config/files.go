package config

import (
	"path/filepath"
	"regexp"
	"strings"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
)

// elementIndexPattern matches the index in a path such as //Connector[2]/@port.
var elementIndexPattern = regexp.MustCompile(`\[\d+\]`)

// parseFiles reads a [[group.files]].
func parseFiles(t *schema.Table) drift.Files {
	example := text.Local.Choose(`["/etc/tomcat10", "/var/lib/tomcat10/webapps/*.war"]`, `['C:\Tomcat\conf', 'C:\Tomcat\webapps\*.war']`)
	f := drift.Files{Require: t.Bool("require_match", false)}
	paths := t.List("paths", example)
	if len(paths) == 0 && (t.Has("paths") || f.Require) {
		t.Errorf("paths", "list the files or directories to compare, such as "+example, "at least one path is required")
	}
	for _, p := range paths {
		if _, err := filepath.Match(p.Value, ""); err != nil || !schema.IsAbs(p.Value) {
			t.ErrorfAt(p.Line, "paths", "example: "+example, "%q is not a valid absolute path or pattern", p.Value)
		}
		f.Paths = append(f.Paths, p.Value)
	}
	for _, p := range t.List("exclude", `["*.log", "work"]`) {
		if _, err := filepath.Match(p.Value, ""); err != nil {
			t.ErrorfAt(p.Line, "exclude", `example: "*.log"`, "%q is not a valid pattern", p.Value)
		}
		f.Except = append(f.Except, p.Value)
	}
	for _, v := range t.List("must_differ", `["server.xml //Engine/@jvmRoute"]`) {
		file, path, ok := strings.Cut(v.Value, " ")
		path = strings.TrimSpace(path)
		usesUnsupportedXPath := strings.ContainsAny(elementIndexPattern.ReplaceAllString(path, ""), "[]() ")
		if !ok || path == "" || usesUnsupportedXPath {
			t.ErrorfAt(v.Line, "must_differ", `use a file name followed by an XML path or a property name, such as `+
				`"server.xml //Engine/@jvmRoute" or "idm.properties node.name"`, "%q does not select a value", v.Value)
		}
		f.Differ = append(f.Differ, drift.Selector{File: file, Path: path})
	}
	t.RejectUnknownKeys()
	return f
}
