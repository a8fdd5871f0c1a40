package config

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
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

// ListUncompared returns the applications of a group whose files the members do not compare. found holds the installations
// that they do compare. The result is empty if an administrator has turned off the comparison.
func (g Group) ListUncompared(found []installation.Installation) (all []drift.Omission) {
	if slices.ContainsFunc(g.Files, func(f drift.Files) bool { return slices.Contains(f.Except, "*") }) {
		return nil
	}
	hasListedFiles := slices.ContainsFunc(g.Files, func(f drift.Files) bool { return len(f.Paths) > 0 })

	// Jetty's archive is started as a jar too, but start.jar is not the application.
	found = slices.DeleteFunc(slices.Clone(found), func(in installation.Installation) bool {
		return in.Kind == installation.Jar && slices.ContainsFunc(in.Applications, func(app installation.Application) bool {
			return app.Name == "start"
		})
	})

	// Beside a Java application, an unknown service is most likely a cache or a proxy.
	hasApplication := slices.ContainsFunc(found, func(in installation.Installation) bool { return in.Kind != installation.Apache }) ||
		slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.MayBeOnMovingDisk })

	for _, r := range g.Resources {
		i := slices.IndexFunc(found, func(in installation.Installation) bool { return in.Resource == r.Name })
		omit := func(what, why string) {
			all = append(all, drift.Omission{Path: what + " of resource " + r.Name, Why: why})
		}
		switch {
		case !r.Spec.Kind.AcceptsDeployments():
		case r.MayBeOnMovingDisk:
			omit("the files", "they may be on a disk that moves; list those on local disks in [[group.files]]")
		case hasListedFiles:
		case i < 0 && !hasApplication:
			omit("the files", "their location is unknown; list them in [[group.files]]")
		case i >= 0 && found[i].RunsPHP():
			omit("the PHP files", "only Apache's settings are compared; list the files in [[group.files]]")
		}
	}
	return all
}
