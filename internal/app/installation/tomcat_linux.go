package installation

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/shell"
	"hacluster/resources"
)

const debianLauncher = "tomcat-start.sh"

// launchers are the start scripts of Apache, Debian and Red Hat, whose way of finding Java is known.
var launchers = []string{"catalina.sh", "startup.sh", "daemon.sh", debianLauncher, "server"}

// tomcatOptionVariables are added to Java's command line by catalina.sh, in this order.
var tomcatOptionVariables = []string{"LOGGING_CONFIG", "CATALINA_LOGGING_CONFIG", "JAVA_OPTS", "CATALINA_OPTS"}

func isLauncher(arg string) bool {
	return filepath.IsAbs(arg) && slices.Contains(launchers, filepath.Base(arg))
}

// describeTomcat completes a description, or returns false if the unit starts no Tomcat with a known directory.
func describeTomcat(in *Installation, unit resources.StartCheck, spec resources.Spec) bool {
	if !in.locateTomcat(unit, spec) {
		return false
	}
	options := append(slices.Clone(unit.Command), "-Dcatalina.base="+in.Base)
	if IsLiteralPath(in.Home) {
		in.Home = filepath.Clean(in.Home)
		options = append(options, "-Dcatalina.home="+in.Home)
	} else {
		in.Home = in.Base
	}
	in.Kind = Tomcat
	in.Files = in.Files.Within(in.Base, filepath.Join(in.Home, "bin"), filepath.Join(in.Home, "lib"))

	in.addPath(filepath.Join(in.Base, "conf"))
	var script string
	for _, dir := range slices.Compact([]string{in.Home, in.Base}) {
		path := filepath.Join(dir, "bin", "setenv.sh")
		if script == "" || isRegularFile(in.Files, path) { // catalina.sh reads only the script in Base if there is one.
			script = path
		}
		in.ConfigSources = append(in.ConfigSources, path)
		in.addPath(filepath.Join(dir, "lib"))
		in.addPath(path)
	}

	// The script can use the variables of its callers.
	in.Env["CATALINA_HOME"], in.Env["CATALINA_BASE"], in.Env["PRGDIR"] = in.Home, in.Base, filepath.Join(in.Home, "bin")
	if filepath.Base(in.Launcher) == debianLauncher && in.Env["JAVA_HOME"] == "" {
		in.Env["JAVA_HOME"] = shell.Unknown
	}
	var accountOptions []string
	if account := in.findStartAccount(unit.Command[0]); account != nil {
		accountOptions = []string{"-Duser.home=" + account.HomeDir, "-Duser.name=" + account.Username}
		in.Env["HOME"], in.Env["USER"] = cmp.Or(in.Env["HOME"], account.HomeDir), cmp.Or(in.Env["USER"], account.Username)
	}
	in.ConfigSources = append(in.ConfigSources, in.readScript(script)[1:]...)
	if in.Env["JAVA_HOME"] == shell.Unknown && filepath.Base(in.Launcher) == debianLauncher {
		delete(in.Env, "JAVA_HOME") // findJava repeats Debian's search.
	}
	in.addOptionFiles(unit, tomcatOptionVariables, in.ConfigSources)

	// The variables can define properties, but must not replace the directories that were found above.
	env := maps.Clone(in.Env)
	delete(env, "_JAVA_OPTIONS")
	definitions := slices.DeleteFunc(splitOptions(env, tomcatOptionVariables), func(option string) bool {
		return !strings.HasPrefix(option, "-D") || strings.HasPrefix(option, "-Dcatalina.")
	})
	reader := newServerReader(JVM{Files: in.Files, Options: slices.Concat(accountOptions, definitions, options), Env: env})
	in.ConfigFile = reader.path(reader.serverXMLName())
	if spec.Kind != resources.KindTomcat && !isRegularFile(in.Files, in.ConfigFile) {
		return false // Other products have start scripts with the same names.
	}
	in.addServer(reader.read())
	in.omitClassPath()
	in.omitOtherBase()
	if stop := strings.Join(unit.Stop, " "); isStopUnawaited(stop, in.Env, reader.ServerElement) {
		in.UnawaitedStop = stop
	}
	in.addVersions(in.readJavaVersion(unit.Command[0]))
	return true
}

// omitClassPath lists the jars that a script adds to CLASSPATH.
func (in *Installation) omitClassPath() {
	entries := filepath.SplitList(strings.ReplaceAll(in.Env["CLASSPATH"], shell.Possible, ":"))
	for _, entry := range entries[:min(len(entries), maxOmitted)] {
		dir, hasAllJars := strings.CutSuffix(entry, "/*")
		switch path := literalPath("", dir); {
		case !hasAllJars && filepath.Ext(entry) != ".jar":
		case !IsLiteralPath(path):
			in.omit(describeUnresolved("CLASSPATH"))
		case !isSystemFile(path) && !slices.Contains([]string{"bootstrap.jar", "tomcat-juli.jar"}, filepath.Base(path)):
			in.omitUnlessCompared(path, "it is in CLASSPATH")
		}
	}
}

// omitOtherBase lists the directories that Tomcat really uses if setenv.sh changes CATALINA_BASE.
func (in *Installation) omitOtherBase() {
	const why = "setenv.sh sets CATALINA_BASE, which belongs into the unit"
	switch base := literalPath("", in.Env["CATALINA_BASE"]); {
	case !IsLiteralPath(base):
		in.omit("conf and webapps in CATALINA_BASE", why)
	case fsutil.EvalLinks(base) != fsutil.EvalLinks(in.Base):
		in.omitUnlessCompared(filepath.Join(base, "conf"), why)
		in.omitUnlessCompared(filepath.Join(base, "webapps"), why)
	}
}

// locateTomcat finds the start script, Base and Home. It returns false if Base is unknown.
func (in *Installation) locateTomcat(unit resources.StartCheck, spec resources.Spec) bool {
	var launcherHome string
	if i := slices.IndexFunc(unit.Command, isLauncher); i >= 0 {
		in.Launcher = unit.Command[i]
		launcherHome = filepath.Dir(filepath.Dir(in.Launcher))
	}
	if filepath.Base(in.Launcher) == debianLauncher {
		defaults := filepath.Join("/etc/default", cmp.Or(strings.TrimSuffix(spec.Unit, ".service"), filepath.Base(filepath.Dir(in.Launcher))))
		in.Origins = append(in.Origins, in.readScript(defaults)...)
		in.addPath(defaults)
	}

	// Red Hat's tomcat@NAME.service has a directory for each instance.
	var instance string
	if in.Env["TOMCATS_BASE"] != "" && in.Env["NAME"] != "" {
		instance = filepath.Join(in.Env["TOMCATS_BASE"], in.Env["NAME"])
	}

	// The unit has priority over cluster.toml, because it changes when Tomcat is upgraded into a new directory.
	options := systemProperties(unit.Command)
	in.Home = cmp.Or(in.Env["CATALINA_HOME"], options[homeProperty], launcherHome)
	in.Base = cmp.Or(in.Env["CATALINA_BASE"], options[baseProperty], instance, in.Home)
	if !IsLiteralPath(in.Base) {
		in.Base = spec.CatalinaBase
	} else if _, err := in.Files.Stat(filepath.Join(in.Base, "conf")); err != nil {
		in.Base = cmp.Or(spec.CatalinaBase, in.Base)
	}
	in.Base = filepath.Clean(in.Base)

	// A wrapper script can hide Home. Base is the home too if it holds Tomcat's own libraries.
	if !IsLiteralPath(in.Home) && IsLiteralPath(in.Base) && isRegularFile(in.Files, filepath.Join(in.Base, "lib", "catalina.jar")) {
		in.Home = in.Base
	}
	return IsLiteralPath(in.Base)
}
