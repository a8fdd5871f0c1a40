package tomcat

import (
	"cmp"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/drift"
	"hacluster/internal/java"
	"hacluster/internal/proc"
	"hacluster/internal/servicefs"
	"hacluster/internal/tomcatlint"
	"hacluster/resources"
)

const debianLauncher = "tomcat-start.sh"

// launchers are the start scripts of Apache, Debian and Red Hat, whose way of finding Java is known.
var launchers = []string{"catalina.sh", "startup.sh", "daemon.sh", debianLauncher, "server"}

// installation describes a Tomcat as its next start would find it. The service's user may have written any of its files,
// so nothing is executed, and files opens everything as that user.
type installation struct {
	files        servicefs.FS
	base, home   string
	launcher     string // empty if the start script is unknown
	defaultsFile string // holds the variables of Debian's start script
	env          map[string]string
	options      []string // of the JVM, as far as they are known
	tomcatlint.Layout
}

// locate finds the installation that a unit starts. It returns false if its directory is unknown.
func locate(unit resources.StartCheck, spec resources.Spec) (installation, bool) {
	in := installation{files: servicefs.ForUser(unit.User), env: map[string]string{}}
	maps.Copy(in.env, unit.Env)
	var launcherHome string
	if i := slices.IndexFunc(unit.Command, isLauncher); i >= 0 {
		in.launcher = unit.Command[i]
		launcherHome = filepath.Dir(filepath.Dir(in.launcher))
	}
	if filepath.Base(in.launcher) == debianLauncher {
		in.defaultsFile = filepath.Join("/etc/default", strings.TrimSuffix(spec.Unit, ".service"))
		maps.Copy(in.env, resources.ReadVariables(in.files, in.defaultsFile))
	}

	// The unit has priority over cluster.toml, because it changes when Tomcat is upgraded into a new directory.
	in.home = cmp.Or(in.env["CATALINA_HOME"], launcherHome)
	in.base = cmp.Or(in.env["CATALINA_BASE"], catalinaBaseOption(unit.Command), in.home)
	if _, err := in.files.Stat(filepath.Join(in.base, "conf")); err != nil || !isLiteralPath(in.base) {
		in.base = cmp.Or(spec.CatalinaBase, in.base)
	}
	if !isLiteralPath(in.base) || len(unit.Command) == 0 {
		return in, false
	}
	options := append(slices.Clone(unit.Command), "-Dcatalina.base="+in.base)
	if isLiteralPath(in.home) {
		options = append(options, "-Dcatalina.home="+in.home)
	} else {
		in.home = in.base
	}
	in.files = in.files.Within(in.base, filepath.Join(in.home, "bin"), filepath.Join(in.home, "lib"))

	for _, dir := range []string{in.home, in.base} { // catalina.sh reads the first of base and home.
		maps.Copy(in.env, resources.ReadVariables(in.files, filepath.Join(dir, "bin", "setenv.sh")))
	}
	in.options = options
	in.Layout, _ = tomcatlint.ReadLayout(in.files, options) // Tomcat may understand a file that this parser does not.
	return in, true
}

// DescribeInstallation returns what must be equal on all members for the Tomcat that a unit starts. The result is empty
// if its directory is unknown.
func DescribeInstallation(unit resources.StartCheck, spec resources.Spec) drift.Installation {
	in, found := locate(unit, spec)
	if !found {
		return drift.Installation{}
	}

	paths := []string{filepath.Join(in.base, "conf")}
	for _, dir := range slices.Compact([]string{in.base, in.home}) {
		paths = append(paths, filepath.Join(dir, "lib"), filepath.Join(dir, "bin", "setenv.sh"))
	}
	paths = append(paths, in.TLSFiles...)
	for _, apps := range in.AppBases {
		paths = append(paths, filepath.Join(apps.Dir, "*.war"))
	}

	// If the unit starts as root, an edit of server.xml must not direct the comparison to root's files.
	paths = slices.DeleteFunc(paths, func(path string) bool {
		return in.files.CheckInclude(path) != nil || resources.IsCreatedAtStart(path)
	})
	if in.defaultsFile != "" {
		paths = append(paths, in.defaultsFile)
	}
	return drift.Installation{Files: in.files, Paths: paths, Versions: map[string]string{
		"Java of " + spec.Name:   versionPattern.FindString(in.readJavaVersion(unit.Command[0])),
		"Tomcat of " + spec.Name: versionPattern.FindString(in.readTomcatVersion()),
	}}
}

// versionPattern limits what a file of the service can put into a report.
var versionPattern = regexp.MustCompile(`^\d[\w.+-]{0,30}`)

// readJavaVersion returns the version of the Java that the unit's program would use, or "" if that is unknown.
func (in installation) readJavaVersion(program string) string {
	var candidates []string
	switch home := cmp.Or(in.env["JRE_HOME"], in.env["JAVA_HOME"]); {
	case filepath.Base(program) == "java":
		candidates = []string{program}
	case home != "":
		candidates = []string{filepath.Join(home, "bin", "java")}
	case filepath.Base(in.launcher) == debianLauncher:
		candidates, _ = filepath.Glob("/usr/lib/jvm/java-[1-9][0-9]-openjdk-*/bin/java")
		candidates = append(candidates, "/usr/lib/jvm/default-java/bin/java")
		slices.Reverse(candidates)
	case in.launcher != "":
		for _, dir := range filepath.SplitList(cmp.Or(in.env["PATH"], proc.SearchPath)) {
			candidates = append(candidates, filepath.Join(dir, "java"))
		}
	}

	for _, candidate := range candidates {
		if program, err := filepath.EvalSymlinks(candidate); err == nil && filepath.IsAbs(program) {
			read := func(release string) string {
				return resources.ReadVariables(in.files, filepath.Join(filepath.Dir(program), release))["JAVA_VERSION"]
			}
			return cmp.Or(read("../release"), read("../../release")) // Java 8 has its program in jre/bin.
		}
	}
	return ""
}

// readTomcatVersion returns the version in catalina.jar, or "".
func (in installation) readTomcatVersion() string {
	archive, file, err := openArchive(in.files, filepath.Join(in.home, "lib", "catalina.jar"))
	if err != nil {
		return ""
	}
	defer file.Close()

	for _, entry := range archive.File {
		if entry.Name != "org/apache/catalina/util/ServerInfo.properties" {
			continue
		}
		content, err := entry.Open()
		if err != nil {
			return ""
		}
		text, _ := io.ReadAll(io.LimitReader(content, 64<<10))
		content.Close()
		return maps.Collect(java.Properties(string(text)))["server.number"]
	}
	return ""
}
