package tomcat

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/catalog"
	"hacluster/internal/proc"
	"hacluster/internal/servicefs"
	"hacluster/resources"
)

// launchers are the start scripts of Apache, Debian and Red Hat, whose way of finding Java is known.
var launchers = []string{"catalina.sh", "startup.sh", "daemon.sh", "tomcat-start.sh", "server"}

// repairableFiles are the patterns, relative to CATALINA_BASE, of the files that an administrator changes to repair a
// Tomcat.
var repairableFiles = []string{"bin/setenv.sh", "conf/*", "conf/*/*/*.xml", "lib/*", "webapps/*.war",
	"webapps/*/WEB-INF/web.xml"}

// CheckStart implements resources.StartChecker. It adds Java and Tomcat's directories to the checks of the unit.
func (d *driver) CheckStart(ctx context.Context) (resources.StartCheck, error) {
	checker, ok := d.Unit.(resources.StartChecker)
	if !ok {
		return resources.StartCheck{}, nil
	}
	check, err := checker.CheckStart(ctx)
	if err != nil {
		return check, err
	}
	return checkInstallation(check, filepath.Join("/etc/default", d.logs.unit), systemJavaPatterns()), nil
}

// systemJavaPatterns returns where the start scripts search for Java if no variable names it.
func systemJavaPatterns() []string {
	patterns := []string{"/usr/lib/jvm/*/bin/java"}
	for _, dir := range filepath.SplitList(proc.SearchPath) {
		patterns = append(patterns, filepath.Join(dir, "java"))
	}
	return patterns
}

// checkInstallation extends the check of a unit. defaultsFile holds the variables of Debian's start script.
func checkInstallation(check resources.StartCheck, defaultsFile string, systemJava []string) resources.StartCheck {
	files := servicefs.ForConfiguredPaths(check.User)
	env := map[string]string{}
	maps.Copy(env, check.Env)
	var launcher string
	if i := slices.IndexFunc(check.Command, isLauncher); i >= 0 {
		launcher = check.Command[i]
	}
	if filepath.Base(launcher) == "tomcat-start.sh" {
		maps.Copy(env, resources.ReadVariables(files, defaultsFile))
		check.Files = append(check.Files, defaultsFile)
	}
	base := cmp.Or(env["CATALINA_BASE"], catalinaBaseOption(check.Command), env["CATALINA_HOME"])
	if base == "" && launcher != "" {
		base = filepath.Dir(filepath.Dir(launcher))
	}
	if !isLiteralPath(base) {
		return check
	}
	for _, dir := range []string{env["CATALINA_HOME"], base} { // catalina.sh reads the first of base and home.
		setenv := resources.ReadVariables(files, filepath.Join(cmp.Or(dir, base), "bin", "setenv.sh"))
		maps.Copy(env, setenv)
	}
	for _, pattern := range repairableFiles {
		found, _ := files.Glob(filepath.Join(base, pattern))
		check.Files = append(check.Files, found...)
	}
	check.Files = append(check.Files, env["CATALINA_PID"]) // A stale PID file prevents the start.

	var javaProblem catalog.Message
	if launcher != "" {
		var programs []string
		programs, javaProblem = findJava(env, systemJava)
		check.Files = append(check.Files, programs...)
	}
	for _, problem := range []catalog.Message{javaProblem, checkWritable(base)} {
		if check.Problem.IsZero() {
			check.Problem = problem
		}
	}
	return check
}

func isLauncher(arg string) bool {
	return filepath.IsAbs(arg) && slices.Contains(launchers, filepath.Base(arg))
}

// isLiteralPath reports whether the value of a variable is a path that needs no expansion by the shell.
func isLiteralPath(value string) bool {
	return filepath.IsAbs(value) && !strings.ContainsAny(value, "$`*")
}

// findJava returns the Java programs that Tomcat may use, or why there is none. Both are empty if a script computes
// the location.
func findJava(env map[string]string, systemJava []string) (programs []string, problem catalog.Message) {
	if home := cmp.Or(env["JRE_HOME"], env["JAVA_HOME"]); home != "" {
		java := filepath.Join(home, "bin", "java")
		switch {
		case !isLiteralPath(home):
			return nil, catalog.Message{}
		case resources.IsProgramMissing(java):
			return nil, catalog.New(catalog.CheckJavaMissing, "file", java)
		}
		return []string{java}, catalog.Message{}
	}
	for _, pattern := range systemJava {
		found, _ := filepath.Glob(pattern)
		programs = append(programs, found...)
	}
	for _, dir := range filepath.SplitList(env["PATH"]) {
		programs = append(programs, filepath.Join(dir, "java"))
	}
	programs = slices.DeleteFunc(programs, resources.IsProgramMissing)
	if len(programs) == 0 {
		return nil, catalog.New(catalog.CheckJavaMissing)
	}
	return programs, catalog.Message{}
}

// checkWritable returns a problem if a directory to which Tomcat writes is on a full or read-only file system.
func checkWritable(base string) catalog.Message {
	for _, name := range []string{"logs", "work", "temp"} {
		dir, err := filepath.EvalSymlinks(filepath.Join(base, name))
		var stat unix.Statfs_t
		if err != nil || unix.Statfs(dir, &stat) != nil {
			continue
		}
		// The agent's own unit has ProtectSystem=full, so these directories always look read-only to it.
		isProtected := strings.HasPrefix(dir, "/usr/") || strings.HasPrefix(dir, "/etc/")
		isReadOnly := stat.Flags&unix.ST_RDONLY != 0 && !isProtected
		isFull := stat.Blocks > 0 && stat.Bavail == 0
		if isReadOnly || isFull {
			return catalog.New(catalog.CheckDirectoryNotWritable, "directory", dir)
		}
	}
	return catalog.Message{}
}
