package deploy

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

// findDestination returns the path for a file of `hactl deploy`, and verifies that the service would use the file there.
func (t Target) findDestination(f cluster.DeployedFile, allow Overrides) (path string, err error) {
	path = cmp.Or(f.To, f.Name)
	switch {
	case filepath.IsAbs(path):
	case t.Base == "":
		return "", refuse(`for a Tomcat, set type = "tomcat" and catalina_base in cluster.toml. For another service, use `+
			"--to with an absolute path", "cannot find the directory of the service, so the destination of %s is unknown", f.Name)
	case f.To == "", filepath.Ext(path) == ".war" && !strings.Contains(path, "/"):
		if path, err = t.findArchive(path, f.To != ""); err != nil {
			return "", err
		}
	default:
		path = filepath.Join(t.Base, path)
	}
	path = filepath.Clean(path)
	namesDirectory := isDir(path) && filepath.Ext(path) != ".war"
	if namesDirectory || strings.HasSuffix(f.To, "/") {
		path = filepath.Join(path, f.Name)
	}

	name := filepath.Base(path)
	if strings.Trim(strings.TrimSuffix(name, ".war"), ".") == "" {
		return "", fmt.Errorf("%q is not a valid file name", name)
	}
	if IsWAR(f) && filepath.Ext(name) != ".war" {
		return "", refuse("use --to "+name+".war", "Tomcat would ignore %s, because the name does not end with .war", path)
	}
	for parent := filepath.Dir(path); parent != "/"; parent = filepath.Dir(parent) {
		isUnpacked := slices.ContainsFunc(t.Applications, func(app Application) bool { return app.Unpacked == parent })
		if isUnpacked || exists(parent+".war") {
			return "", refuse("add the file to the WAR file, or keep it in a directory such as conf or lib",
				"%s is unpacked from a WAR file, and the next deployment would delete the file", parent)
		}
	}
	if !isDir(filepath.Dir(path)) {
		return "", refuse("correct --to, or create the directory on every member", "directory %s does not exist", filepath.Dir(path))
	}
	if !t.contains(path) {
		return "", refuseOutside(path)
	}

	if legacy := t.findLegacySource(path); legacy != "" {
		return "", refuse("if the new file is for Java EE, convert it with Tomcat's migrate.sh or javax2jakarta. Then remove "+legacy+
			" on every member, and deploy again", "Tomcat converts this application from %s, but would not convert %s", legacy, path)
	}

	// A WAR file that Tomcat does not load would cost an outage and change nothing.
	if _, isLoaded := t.applicationAt(path); isLoaded || !IsWAR(f) || len(t.Hosts) == 0 || allow.Unused {
		return path, nil
	}
	const override = ". To install the file anyway, add --allow-unused"
	if app, isDeclared := t.findDeclared(strings.TrimSuffix(name, ".war"), ""); isDeclared {
		remedy := "use --to " + app.Source
		if app.Form == installation.FormDirectory {
			remedy = "change that docBase to a WAR file"
		}
		return "", refuse(remedy+override, "Tomcat would ignore %s, because the docBase in %s is %s", path, app.DeclaredIn, app.Source)
	}
	return "", refuse("name the WAR file of the application with --to"+override, "Tomcat does not load an application from %s", path)
}

// findLegacySource returns the application for Java EE from which Tomcat generates a WAR file, or "".
func (t Target) findLegacySource(path string) string {
	for _, host := range t.Hosts {
		legacy := filepath.Join(host.LegacyAppBase, filepath.Base(path))
		if host.LegacyAppBase != "" && fsutil.EvalLinks(host.AppBase) == fsutil.EvalLinks(filepath.Dir(path)) && exists(legacy) {
			return legacy
		}
	}
	return ""
}

func refuseOutside(path string) error {
	dir := filepath.Dir(path)
	return refuse(fmt.Sprintf("select the resource that uses the file with --resource, or add deploy_dirs = [%q] to this "+
		"resource with `hactl config edit`", dir), "%s is outside the directories of the resource", dir)
}

// releaseSuffix matches what a build appends to the name of an archive, as in shop-3.0-SNAPSHOT.
var releaseSuffix = regexp.MustCompile(`([-_.]v?\d|-SNAPSHOT|##).*$`)

// productOf returns the name of an archive without its release and its extension.
func productOf(path string) string {
	return releaseSuffix.ReplaceAllString(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)), "")
}

// contextOf returns the name of an application or its WAR file without the number of a parallel deployment.
func contextOf(name string) string {
	context, _, _ := strings.Cut(strings.TrimSuffix(name, ".war"), "##")
	return context
}

// findArchive returns the path for the name of a WAR file or an executable jar. isExplicit means that the name is from --to.
func (t Target) findArchive(name string, isExplicit bool) (string, error) {
	for _, app := range t.Applications {
		isNamedAfterApplication := app.Form == installation.FormWAR && app.Name+".war" == name
		if isNamedAfterApplication || filepath.Base(app.Source) == name {
			return app.Source, nil
		}
		if app.Form == installation.FormJar {
			if productOf(app.Source) != productOf(name) {
				return "", refuse("name the destination with --to", "the service runs %s, and %s seems to be another program", app.Source, name)
			}
			return app.Source, nil
		}
	}

	switch {
	case filepath.Ext(name) != ".war":
		return "", refuse("name the destination with --to, such as --to lib/", "the service does not run %s as an executable jar", name)
	case len(t.Hosts) == 0:
		return "", refuse("check that the service's user can read the file, and that appBase is a plain path",
			"cannot find the appBase in %s/conf/server.xml", t.Base)
	}

	// The application may exist as a directory, or with another number.
	for _, app := range t.Applications {
		if contextOf(app.Name) == contextOf(name) {
			return filepath.Join(app.AppBase, name), nil
		}
	}
	for _, app := range t.Applications {
		isOtherRelease := productOf(name) == productOf(app.Name+".war") || productOf(name) == productOf(app.Source)
		if isOtherRelease && !isExplicit {
			return "", refuse(fmt.Sprintf("to replace the application, add --to '%s.war'. To run both, add --to '%s'", app.Name, name),
				"%s would become a second application beside %s, which users would still get", name, app.Source)
		}
	}
	return filepath.Join(t.Hosts[0].AppBase, name), nil
}

// findDeclared returns the application that a docBase defines under a name. An empty appBase selects all hosts.
func (t Target) findDeclared(name, appBase string) (Application, bool) {
	for _, app := range t.Applications {
		isInHost := appBase == "" || app.AppBase == appBase
		if app.DeclaredIn != "" && isInHost && contextOf(app.Name) == contextOf(name) {
			return app, true
		}
	}
	return Application{}, false
}

// applicationAt returns the application that the service loads from an archive, or would load if the archive existed.
func (t Target) applicationAt(path string) (Application, bool) {
	name, isWAR := strings.CutSuffix(filepath.Base(path), ".war")
	resolved, dir := fsutil.EvalLinks(path), fsutil.EvalLinks(filepath.Dir(path))
	for _, app := range t.Applications {
		isArchive := app.Form != installation.FormDirectory && filepath.Ext(app.Source) == filepath.Ext(path)
		if isArchive && fsutil.EvalLinks(app.Source) == resolved {
			return app, true
		}
	}
	if !isWAR || strings.Trim(name, ".") == "" {
		return Application{}, false
	}

	app := Application{Name: name, Source: path, Form: installation.FormWAR, AppBase: filepath.Dir(path)}
	for _, host := range t.Hosts {
		isLoaded := host.IsScanned
		if declared, isDeclared := t.findDeclared(name, host.AppBase); isDeclared {
			isLoaded = fsutil.EvalLinks(declared.Source) == filepath.Join(dir, name)
		}
		if !isLoaded || fsutil.EvalLinks(host.AppBase) != dir {
			continue
		}

		app.AppBase, app.Source = host.AppBase, filepath.Join(host.AppBase, name+".war")
		if host.UnpackWARs {
			app.Unpacked = filepath.Join(host.AppBase, name)
		}
		if host.WorkDir != "" {
			app.WorkDir = filepath.Join(host.WorkDir, name)
		}
		return app, true
	}
	return app, len(t.Hosts) == 0 && filepath.Base(dir) == "webapps" // The server.xml of a container is not visible.
}

// place returns the item for a placement, without its checksum.
func (t Target) place(p Placement) (f manifestItem, err error) {
	f = manifestItem{IsRemoved: p.Remove, Link: p.Link, ReplacesLink: p.ReplacesLink,
		Account: t.account(), UID: findUID(p.Owner), GID: findGID(p.Group), Mode: p.Mode}
	if f.GID < 0 {
		f.GID = t.groupOfNewFiles()
	}

	// A docBase or appBase that the service's user has written must not select a directory of root, not even one of Tomcat's.
	app, isLoaded := t.applicationAt(p.Path)
	isAppBaseAssigned := len(t.Hosts) == 0 || app.AppBase == t.Base+"/webapps" || slices.Contains(t.Dirs, app.AppBase)
	isFoundInAppBase := isAppBaseAssigned && filepath.Dir(app.Source) == app.AppBase
	isInAssignedDir := slices.ContainsFunc(t.Dirs, func(dir string) bool {
		return fsutil.IsBeneath(p.Path, dir) && fsutil.EvalLinks(dir) != fsutil.EvalLinks(t.Base)
	})
	if app.Form == installation.FormWAR && isLoaded && !isFoundInAppBase && !isInAssignedDir {
		p.AsUser = true
	}
	if f.File, err = t.locate(p); err != nil {
		return f, err
	}
	if p.IsForUser && f.File.Writer == nil {
		f.File.OnBehalfOf = f.Account
	}
	f.Path, f.File.Alias = f.File.Path, t.findAlias(p.Path)
	if !isLoaded {
		return f, nil
	}
	f.Application, f.File.Alias = app, app.Source
	if app.Form != installation.FormWAR {
		return f, nil
	}

	// Several contexts can share one WAR file.
	for _, other := range t.Applications {
		if other.Source == app.Source && other.WorkDir != app.WorkDir {
			f.OtherWorkDirs = append(f.OtherWorkDirs, other.WorkDir)
		}
	}

	directory := cmp.Or(app.Unpacked, filepath.Join(app.AppBase, app.Name))
	if filepath.Dir(directory) != filepath.Clean(app.AppBase) {
		return f, fmt.Errorf("%q is not a valid name for an application", app.Name)
	}

	f.Directory, err = t.locate(Placement{Path: directory, Remove: true, AsUser: p.AsUser || !isAppBaseAssigned, IsForUser: p.IsForUser})
	f.IsApplication = f.Path == f.Directory.Path+".war"
	return f, err
}

// supersedeOtherVersions makes the item remove the application under all other numbers. Tomcat would start each of them,
// and give new users the highest number, even if that is not the deployed one.
func (f *manifestItem) supersedeOtherVersions() error {
	if f.Directory.Path == "" || f.Application.DeclaredIn != "" {
		return nil
	}
	all, err := os.ReadDir(f.Directory.dir())
	for _, other := range all {
		isVersion := other.IsDir() || filepath.Ext(other.Name()) == ".war"
		if isVersion && contextOf(other.Name()) == contextOf(f.Application.Name) {
			f.supersede(other.Name())
		}
	}
	return err
}

// supersede adds the WAR file and the directory of another version. Tomcat may create the directory at any time.
func (f *manifestItem) supersede(name string) {
	name = strings.TrimSuffix(name, ".war")
	if dir := f.Directory.sibling(name); !f.overlaps(dir.Path) {
		f.Superseded = append(f.Superseded, dir.sibling(name+".war"), dir)
	}
}
