package installation

import (
	"archive/zip"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// addHost adds the appBase and the applications of a host.
func (r *serverReader) addHost(engine engineElement, host hostElement) {
	if len(r.AppBases) == maxHosts {
		r.omit(describeExcess(maxHosts, "hosts"))
		return
	}
	apps := AppBase{
		Dir:           r.resolveCompared(r.base, "appBase", cmp.Or(host.Base, "webapps")),
		LegacyDir:     r.resolve(r.base, cmp.Or(host.LegacyBase, "webapps-javaee")),
		Engine:        r.expand(cmp.Or(engine.Name, "Catalina"), r.Properties.Public),
		Host:          strings.ToLower(r.expand(host.Name, r.Properties.Public)),
		IsDefaultHost: strings.EqualFold(host.Name, cmp.Or(engine.Default, "localhost")),
		UnpackWARs:    r.isTrue(host.Unpack, true),
		IsScanned:     r.isTrue(host.DeployOnStartup, true) || r.isTrue(host.AutoDeploy, true),
	}
	hasLongName := max(len(apps.Engine), len(apps.Host)) > maxNameBytes // Each application repeats these names.
	if hasLongName {
		r.omit("the applications of host "+describeValue(apps.Host), "the name of the host or engine is too long")
	}
	if apps.Dir == "" || hasLongName {
		return
	}
	apps.DescriptorDir = cmp.Or(r.resolveCompared(r.base, "xmlBase", host.XMLBase), filepath.Join(r.base, "conf", apps.Engine, apps.Host))
	apps.WorkDir = r.resolve(r.base, cmp.Or(host.WorkDir, filepath.Join("work", apps.Engine, apps.Host)))
	r.AppBases = append(r.AppBases, apps)
	r.admit(apps.Dir)

	defaults := r.readContext(apps.DescriptorDir, "context.xml.default").withDefaults(r.readContext("conf", "context.xml"))
	savesByDefault := r.savesSessionsByDefault()
	for _, d := range r.listDeployments(apps, host) {
		app, exists := r.findSource(apps, d)
		if !exists || r.isBundled(app) {
			continue
		}

		app.NeedsRestart = !r.isTrue(host.AutoDeploy, true) || d.file == r.path(r.serverXMLName())

		// A <Context> outside the application replaces its META-INF/context.xml.
		own := r.readSettings(&app)
		c := cmp.Or(d.context, &own).withDefaults(defaults)
		switch {
		case c.WorkDir != "":
			app.WorkDir = r.resolve(r.base, c.WorkDir)
		case apps.WorkDir != "":
			app.WorkDir = filepath.Join(apps.WorkDir, app.Name)
		}
		for _, set := range c.Resources.Sets[:min(len(c.Resources.Sets), maxOmitted)] {
			r.addOtherFile("<Resources>", set.Base, "<Resources> adds it to an application")
		}
		if !app.IsStatic {
			isClustered := host.Cluster != nil && app.IsDistributable
			app.Sessions = c.sessionStorage(isClustered, savesByDefault)
			app.OverridesCluster = isClustered && app.Sessions < StorageReplicated
			app.DropsLogins = app.HasFormLogin && r.omitsAuthentication(c, app.Sessions)
		}
		if app.Sessions == StorageReplicated && host.Cluster != nil {
			app.MembershipTimeout, app.ReceiverPort = r.membershipTimeout(host.Cluster), r.receiverPort(host.Cluster)
		}
		r.Applications = append(r.Applications, app)
	}
}

// deployment is a name under which a host may load an application.
type deployment struct {
	name    string
	context *contextElement // It is nil for an entry of the appBase.
	file    string          // Contains the context.
}

// listDeployments follows Tomcat's HostConfig: a <Context> in server.xml has priority over a context descriptor of the same
// name, and a descriptor over an entry of the appBase.
func (r *serverReader) listDeployments(apps AppBase, host hostElement) (all []deployment) {
	// claim reports whether a name is valid and still free, and counts it.
	isTaken := map[string]bool{}
	claim := func(name string) bool {
		if !filepath.IsLocal(name) || name == "." || len(name) > maxNameBytes || isTaken[name] {
			return false
		}
		if r.deployments == maxApps {
			r.omit(describeExcess(maxApps, "applications"))
			return false
		}
		isTaken[name] = true
		r.deployments++
		return true
	}

	for _, c := range host.Contexts {
		contextPath := strings.Trim(r.expand(c.Path, r.Properties.Public), "/")
		if name := cmp.Or(strings.ReplaceAll(contextPath, "/", "#"), "ROOT"); claim(name) {
			all = append(all, deployment{name, &c, r.path(r.serverXMLName())})
		}
	}
	if !apps.IsScanned {
		return all
	}

	for _, entry := range r.listDir(apps.DescriptorDir) {
		name, isDescriptor := cutExtension(entry.Name(), ".xml")
		if !isDescriptor || !claim(name) {
			continue
		}
		file := filepath.Join(apps.DescriptorDir, entry.Name())
		c := r.readContext(file)
		if entry.Size() > maxFileBytes {
			r.omit(filesNamedIn(file), whyFileTooLarge)
		}
		if c.DocBase != nil && (*c.DocBase == "" || fsutil.IsBeneath(r.resolve(apps.Dir, *c.DocBase), apps.Dir)) {
			c.DocBase = nil // Tomcat ignores a descriptor's docBase inside the appBase.
		}
		all = append(all, deployment{name, &c, file})
	}

	ignored, _ := regexp.Compile(fmt.Sprintf("^(?:%.256s)$", host.DeployIgnore)) // Java's syntax has more features.
	for _, entry := range r.listDir(apps.Dir) {
		name, isWAR := cutExtension(entry.Name(), ".war")
		isOtherFile := entry.Mode().IsRegular() && !isWAR
		isIgnored := ignored != nil && ignored.MatchString(entry.Name())
		isReserved := name == "WEB-INF" || name == "META-INF"
		if !isOtherFile && !isIgnored && !isReserved && claim(name) {
			all = append(all, deployment{name: name})
		}
	}
	return all
}

// listDir returns the entries of a directory. Tomcat creates a missing one, and the comparison reports an unreadable one.
func (r *serverReader) listDir(dir string) []fs.FileInfo {
	if r.listedEntries >= maxListedEntries {
		return nil
	}
	entries, err := r.Files.ReadDir(dir)
	r.listedEntries += len(entries)
	if errors.Is(err, servicefs.ErrTooManyEntries) {
		r.listedEntries += maxListedEntries / 2
	}
	return entries
}

// cutExtension is like strings.CutSuffix, but ignores the case on Windows.
func cutExtension(name, extension string) (stem string, found bool) {
	if actual := filepath.Ext(name); fsutil.IsSamePath(actual, extension) {
		return strings.TrimSuffix(name, actual), true
	}
	return name, false
}

// findSource determines from which file Tomcat loads a deployment, as its ContextConfig.fixDocBase does.
func (r *serverReader) findSource(apps AppBase, d deployment) (app Application, exists bool) {
	app = Application{Name: d.name, AppBase: apps, Source: filepath.Join(apps.Dir, d.name), Form: FormDirectory}
	app.ContextPath, app.Version = ParseName(d.name)
	if d.context != nil && d.context.DocBase != nil {
		app.Source, app.DeclaredIn = r.resolveCompared(apps.Dir, "docBase", cmp.Or(*d.context.DocBase, ".")), d.file
		r.admit(filepath.Dir(app.Source))
	}
	if app.Source == "" {
		return app, false
	}

	info, err := r.Files.Stat(app.Source)
	isDir := err == nil && info.IsDir()
	isInAppBase := fsutil.IsBeneath(filepath.Dir(app.Source), apps.Dir)
	unpacked := filepath.Join(apps.Dir, d.name)
	switch {
	case !isDir && strings.EqualFold(filepath.Ext(app.Source), ".war"):
		app.Form = FormWAR

	// In the appBase, a name also stands for the WAR file. If its directory exists, Tomcat serves that directory.
	case isInAppBase && isRegularFile(r.Files, app.Source+".war"):
		if isDir {
			unpacked = app.Source
		}
		app.Source, app.Form = app.Source+".war", FormWAR

	case !isDir && app.DeclaredIn == "":
		return app, false
	}

	allowsUnpacking := d.context == nil || r.isTrue(d.context.Unpack, true)
	if app.Form == FormWAR && apps.UnpackWARs && allowsUnpacking {
		app.Unpacked = unpacked
	}
	return app, true
}

func isRegularFile(files servicefs.FS, path string) bool {
	info, err := files.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// ParseName splits the name of an application's directory, or of its WAR file without the extension.
func ParseName(name string) (contextPath, version string) {
	name, version, _ = strings.Cut(name, "##")
	if name == "ROOT" {
		return "/", version
	}
	return "/" + strings.ReplaceAll(name, "#", "/"), version
}

// bundledApps maps the applications that ship with Tomcat to a file that distinguishes them from others of the same name.
var bundledApps = map[string]string{
	"manager":      "WEB-INF/jsp/401.jsp",
	"host-manager": "WEB-INF/jsp/401.jsp",
	"docs":         "cluster-howto.html",
	"examples":     "servlets/helloworld.html",
}

// IsBundledName reports whether an application that ships with Tomcat has this name.
func IsBundledName(name string) bool { return bundledApps[name] != "" }

func (r *serverReader) isBundled(app Application) bool {
	marker, isKnown := bundledApps[app.Name]
	return isKnown && isRegularFile(r.Files, filepath.Join(app.Source, marker))
}

const webXML, contextXML = "WEB-INF/web.xml", "META-INF/context.xml"

// readSettings sets IsStatic and the facts from web.xml, and returns the application's own context.xml. Both files are optional.
func (r *serverReader) readSettings(app *Application) contextElement {
	if app.Form == FormDirectory || IsUnpacked(r.Files, *app) {
		dir := cmp.Or(app.Unpacked, app.Source)
		_, err := r.Files.Stat(filepath.Join(dir, "WEB-INF"))
		text, _ := r.readFile(filepath.Join(dir, webXML))
		app.IsStatic = err != nil
		app.IsDistributable, app.HasFormLogin = parseWebXML(text)
		return r.readContext(dir, contextXML)
	}

	r.openedArchives++
	if r.openedArchives > maxArchives {
		return contextElement{}
	}
	archive, file, err := OpenArchive(r.Files, app.Source)
	if err != nil {
		return contextElement{}
	}
	defer file.Close()
	app.IsStatic = !slices.ContainsFunc(archive.File, func(f *zip.File) bool { return strings.HasPrefix(f.Name, "WEB-INF/") })
	app.IsDistributable, app.HasFormLogin = parseWebXML(readEntry(archive, webXML))
	return parseContext(readEntry(archive, contextXML))
}

var (
	// programFile matches code, settings, and the static pages in the places where builds put them.
	programFile = regexp.MustCompile(`^META-INF/context\.xml$` +
		`|^WEB-INF/(classes/.*\.class|lib/[^/]*\.jar)$` +
		`|^WEB-INF/((classes|conf|config|spring)/.*|[^/]*)\.(xml|properties|ya?ml|conf|groovy|sql|html|js|css)$` +
		`|\.(jsp[xf]?|tagx?|tld|xhtml|ftlh?|vm)$` +
		`|^((js|css|scripts|styles|static|assets|WEB-INF/templates|WEB-INF/views)/.*|[^/]*)\.(html?|m?js|css)$`)

	// dataDirectory matches the directories to which applications usually write. Do not add names: during an upgrade,
	// a member with an earlier version of had would report the files in those directories as removed on this member.
	dataDirectory = regexp.MustCompile(`(?i)(^|/)(uploads?|attachments|caches?|te?mp|work|logs?|generated)/`)
)

// IsProgramFile reports whether a file of an application that is only a directory is code or a setting, rather than
// something that the application may write itself. relPath starts at the application's directory.
func IsProgramFile(relPath string) bool {
	name := filepath.ToSlash(relPath)
	isCode := strings.HasPrefix(name, "WEB-INF/classes/") || strings.HasSuffix(name, ".jsp") // A package may be named "cache".
	isData := !isCode && dataDirectory.MatchString(name)
	return !isData && programFile.MatchString(name)
}
