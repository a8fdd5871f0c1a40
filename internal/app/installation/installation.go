// Package installation describes where a Tomcat, an Apache or an executable jar has its applications, configuration,
// certificates and sessions. Every command takes these facts from here, at the time of use.
//
// The service's user may have written any of the files, so nothing is executed, and a path in a description grants no
// right: open it only through Installation.Files. See DESIGN.md.
package installation

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// Kind is the software that a service runs. It is empty if the software is unknown.
type Kind string

const (
	Tomcat Kind = "tomcat"
	Apache Kind = "apache"
	Jar    Kind = "jar"
)

// Installation describes one service on one member, as its next start would find it. Paths are absolute, and keep the
// links through which the service reaches them.
type Installation struct {
	Resource string
	Kind     Kind
	Files    servicefs.FS // Opens the paths, with no more rights than whoever has chosen them.
	User     servicefs.User
	// StartsAsRoot means that the service reads its configuration as root, and that only its workers run as User.
	StartsAsRoot bool

	// Base and Home are CATALINA_BASE and CATALINA_HOME. For the other kinds, both are Apache's ServerRoot or the directory
	// of the jar.
	Base, Home string
	// Origins lists the files, besides the unit and cluster.toml, that can choose Base, Home or the jar. Whoever can write
	// one of these files controls the whole description.
	Origins []string
	// ConfigFile is server.xml or Apache's main configuration file.
	ConfigFile string
	// ConfigSources lists ConfigFile, the files that it includes and the files that define its properties. Whoever can write
	// one of these files can choose AppBases, TLSFiles and the sources of applications.
	ConfigSources []string

	AppBases     []AppBase
	Applications []Application
	// DocumentRoots lists the directories from which Apache serves files. They are not compared.
	DocumentRoots []string
	// ServerNames lists the host names of Apache's sites.
	ServerNames []string

	// Paths lists what must be equal on all members: files, directories with all that they contain, and patterns. They need
	// not exist. Paths includes the archives and TLSFiles, but no directory of an application.
	Paths    []string
	TLSFiles []string          // Keys, certificates and keystores.
	Versions map[string]string // By a name such as "Java of RESOURCE". An unknown version is empty.

	// UnitFiles lists what must be equal besides Paths: the unit, the pattern of its drop-ins, and the environment files that
	// the service cannot read. Only systemd reads these files, and their paths are root's alone.
	UnitFiles []string
	// NamedFiles has the single files that must be equal besides Paths, by their paths. They need not exist, and may turn
	// out to be directories. See InspectNamedFiles.
	NamedFiles map[string]NamedFile
	// Omitted has the files and directories that belong to the service but cannot be compared, with the reason as a phrase.
	Omitted map[string]string

	// TrustStore is zero if the service does not use the cacerts of a known Java, and on Windows.
	TrustStore TrustStore

	// Registry is zero except on Windows, where it takes the place of setenv.sh.
	Registry RegistrySettings

	Java     string            // The program that runs the service, without links. It is empty if it is unknown, and on Windows.
	Launcher string            // Tomcat's start script, or empty if it is not a known script.
	Env      map[string]string // The variables of the unit and of the files that its start script reads.
	// UnawaitedStop is the unit's stop command, if systemd may end Tomcat after it before the sessions are saved.
	UnawaitedStop string

	certificates  []string // The TLSFiles that begin with a certificate which the service presents.
	passwordFiles []string // See HasPasswords.
}

// RegistrySettings holds the Java options, memory limits and variables of a Windows service.
type RegistrySettings struct {
	Key       string
	Values    map[string]string // Tomcat's directories are replaced by placeholders, as in Installation.Name.
	ChangedAt time.Time
}

// AppBase is the directory from which a host of Tomcat deploys applications.
type AppBase struct {
	Dir           string
	LegacyDir     string // Tomcat 10 and later convert the Java EE applications in it, and put the results into Dir.
	Engine, Host  string
	IsDefaultHost bool
	UnpackWARs    bool
	IsScanned     bool   // Tomcat loads what it finds in Dir. Otherwise it loads only what server.xml declares.
	DescriptorDir string // Holds the context descriptors, NAME.xml.
	WorkDir       string // Holds a work directory for each application, unless the application names another one.
}

// Form is the kind of file from which an application is loaded.
type Form string

const (
	FormWAR       Form = "war"
	FormDirectory Form = "directory"
	FormJar       Form = "jar"
)

// Application is a web application or an executable jar. Tomcat's manager, documentation and examples are not listed.
type Application struct {
	Name        string // Tomcat's base name, such as "ROOT", "shop#admin" or "shop##002".
	ContextPath string // "/" for the root application.
	Version     string // The part of Name after "##".
	AppBase     AppBase

	Source string // The WAR file, directory or jar that is loaded. A declared source may be missing.
	Form   Form
	// DeclaredIn is the server.xml or context descriptor whose docBase names Source. It is empty for an application that
	// Tomcat finds in its appBase.
	DeclaredIn string
	// Unpacked is the directory into which Tomcat unpacks Source. It need not exist, and is empty if nothing is unpacked.
	Unpacked string
	WorkDir  string // Holds compiled pages and saved sessions. The application can choose it. Empty if unknown.

	// NeedsRestart means that Tomcat does not deploy a changed application by itself, because its host has autoDeploy="false",
	// or because server.xml declares it.
	NeedsRestart bool

	IsStatic        bool // The application has no WEB-INF directory.
	IsDistributable bool
	Sessions        SessionStorage
	// MembershipTimeout is how long Tomcat keeps replicating sessions to a silent member. It is 0 without replication.
	MembershipTimeout time.Duration
	ReceiverPort      uint16 // Tomcat receives the sessions there. It is 0 without replication.

	HasFormLogin     bool // web.xml selects Tomcat's own login form.
	DropsLogins      bool // Tomcat stores the sessions without that login, because the Manager lacks persistAuthentication.
	OverridesCluster bool // The <Manager> of a context keeps the sessions local, although server.xml has a <Cluster>.
}

// NeedsRestartAfterChange reports whether a running service is known to keep using the previous content of a file. It is
// false for Apache's own files, because a reload cannot be observed.
func (in Installation) NeedsRestartAfterChange(path string) bool {
	if in.IsUnitFile(path) || path != "" && path == in.TrustStore.Path || in.NamedFiles[path].isReadAtStart {
		return true
	}
	switch in.Kind {
	case Jar:
		return in.isArchive(path)
	case Tomcat:
		isSetting := fsutil.ContainsPath([]string{"catalina.properties", "setenv.sh"}, filepath.Base(path))
		isLibrary := fsutil.IsSamePath(filepath.Ext(path), ".jar") && fsutil.IsSamePath(filepath.Dir(path), filepath.Join(in.Base, "lib"))
		others := slices.Concat([]string{in.ConfigFile, in.Registry.Key}, in.Origins, in.TLSFiles)
		return isSetting || isLibrary || fsutil.ContainsPath(others, path) ||
			slices.ContainsFunc(in.Applications, func(app Application) bool { return app.NeedsRestart && app.isReadAtDeployment(path) })
	}
	return false
}

// isReadAtDeployment reports whether a file is the archive, the descriptor or the code of an application.
func (app Application) isReadAtDeployment(path string) bool {
	isCode := filepath.Ext(path) == ".class" || filepath.Ext(path) == ".jar" || filepath.Base(path) == "web.xml"
	return fsutil.ContainsPath([]string{app.Source, app.DeclaredIn}, path) ||
		isCode && fsutil.IsBeneath(path, filepath.Join(cmp.Or(app.Unpacked, app.Source), "WEB-INF"))
}

// IsUnitFile reports whether UnitFiles selects a file, which need not exist.
func (in Installation) IsUnitFile(path string) bool { return matchesAny(in.UnitFiles, path) }

// IsUnit reports whether a file, which need not exist, is the compared unit itself.
func (in Installation) IsUnit(path string) bool {
	return filepath.Ext(path) == ".service" && in.IsUnitFile(path)
}

// RunsPHP reports whether Apache includes the settings that the packages of PHP install, such as php8.2.load.
func (in Installation) RunsPHP() bool {
	return in.Kind == Apache && slices.ContainsFunc(in.ConfigSources, func(path string) bool {
		return strings.HasPrefix(strings.TrimLeft(filepath.Base(path), "0123456789-"), "php")
	})
}

// isArchive reports whether an application is loaded from a file.
func (in Installation) isArchive(path string) bool {
	return slices.ContainsFunc(in.Applications, func(app Application) bool { return fsutil.IsSamePath(app.Source, path) })
}

// A placeholder stands for a path that may differ between members, as while Tomcat is upgraded into a new directory.
type placeholder struct{ name, path string }

func (in Installation) placeholders() []placeholder {
	switch {
	case in.Kind == Tomcat:
		return []placeholder{{"$CATALINA_BASE", in.Base}, {"$CATALINA_HOME", in.Home}}
	case in.Kind == Jar && len(in.Applications) > 0:
		return []placeholder{{"$JAR", in.Applications[0].Source}}
	}
	return nil
}

// Name returns a name for a path that is the same on every member, such as "$CATALINA_BASE/conf/server.xml". A path
// outside Tomcat's directories is its own name.
func (in Installation) Name(path string) string {
	// One directory may contain the other. The inner directory is the better match.
	all := in.placeholders()
	slices.SortStableFunc(all, func(a, b placeholder) int { return len(b.path) - len(a.path) })
	for _, p := range all {
		if rest, isInside := relativeTo(p.path, path); isInside {
			return filepath.ToSlash(filepath.Join(p.name, rest))
		}
	}
	return path
}

// Path is the inverse of Name. It is purely lexical, so the result need not belong to the installation.
func (in Installation) Path(name string) string {
	first, rest, _ := strings.Cut(name, "/")
	if first == TrustStoreName && in.TrustStore.Path != "" { // The rest names one of its certificates.
		return in.TrustStore.Path
	}
	for _, p := range in.placeholders() {
		if p.name == first {
			return filepath.Join(p.path, rest)
		}
	}
	return name
}

// relativeTo returns the part of a path beneath dir, which is "." for dir itself.
func relativeTo(dir, path string) (rest string, isInside bool) {
	rest, err := filepath.Rel(dir, path)
	return rest, err == nil && filepath.IsLocal(rest)
}

// IsLiteralPath reports whether the value of a variable is an absolute path that needs no expansion by the shell.
func IsLiteralPath(value string) bool {
	return filepath.IsAbs(value) && !strings.ContainsAny(value, "$`*")
}
