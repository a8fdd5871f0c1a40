package tomcat

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

// repairableFiles are the patterns, relative to CATALINA_BASE, of the files that an administrator changes to repair a
// Tomcat, besides its applications.
var repairableFiles = []string{"bin/setenv.sh", "conf/*", "conf/*/*/*.xml", "lib/*"}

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
	return d.checkInstallation(ctx, check, systemJavaPatterns()), nil
}

// CheckRunning implements resources.RunningChecker. It reports a directory that Tomcat serves in place of a WAR file.
func (d *driver) CheckRunning(ctx context.Context) catalog.Message {
	checker, ok := d.Unit.(resources.StartChecker)
	if !ok {
		return catalog.Message{}
	}
	unit, err := checker.CheckStart(ctx)
	if err != nil {
		return catalog.Message{} // The status query reports that systemd does not respond.
	}
	problem := d.unpacked.Check(ctx, installation.Describe(unit, d.spec))
	if problem.IsZero() {
		return problem
	}

	// Tomcat writes its tracker last, so a directory looks incomplete while Tomcat unpacks it. The log is read after the directory.
	if st, err := d.Status(ctx); err == nil && (st.Deploying || st.Redeploying != "") {
		return catalog.Message{}
	}
	return problem
}

// systemJavaPatterns returns where the start scripts search for Java if no variable names it.
func systemJavaPatterns() []string {
	patterns := []string{"/usr/lib/jvm/*/bin/java"}
	for _, dir := range filepath.SplitList(proc.SearchPath) {
		patterns = append(patterns, filepath.Join(dir, "java"))
	}
	return patterns
}

// checkInstallation extends the check of a unit.
func (d *driver) checkInstallation(ctx context.Context, check resources.StartCheck, systemJava []string) resources.StartCheck {
	in := installation.Describe(check, d.spec)
	if in.Kind != installation.Tomcat {
		return check
	}

	for _, pattern := range repairableFiles {
		found, _ := in.Files.Glob(filepath.Join(in.Base, pattern))
		check.Files = append(check.Files, found...)
	}
	for _, app := range in.Applications {
		check.Files = append(check.Files, app.Source, filepath.Join(cmp.Or(app.Unpacked, app.Source), "WEB-INF", "web.xml"))
	}
	check.Files = slices.Concat(check.Files, in.TLSFiles, in.Origins)
	check.Files = append(check.Files, in.Env["CATALINA_PID"]) // A stale PID file prevents the start.

	var javaProblem catalog.Message
	if in.Launcher != "" {
		var programs []string
		programs, javaProblem = findJava(in.Env, systemJava)
		check.Files = append(check.Files, programs...)
	}
	if javaProblem.IsZero() {
		javaProblem = d.java.check(in)
	}
	for _, problem := range []catalog.Message{javaProblem, checkWritable(in.Base), checkServerXML(in), checkTLSFiles(in), d.unpacked.Check(ctx, in)} {
		if check.Problem.IsZero() {
			check.Problem = problem
		}
	}
	return check
}

// checkServerXML returns a problem if no Tomcat can parse server.xml.
func checkServerXML(in installation.Installation) catalog.Message {
	const maxBytes = 1 << 20
	text, err := in.Files.ReadFile(in.ConfigFile, maxBytes)
	if err != nil || len(text) >= maxBytes || !java.IsBrokenXML(text) {
		return catalog.Message{}
	}
	return catalog.New(catalog.CheckConfigBroken, "file", in.ConfigFile)
}

// checkTLSFiles returns a problem if the user cannot open a key, a keystore or a certificate. Tomcat would start without
// the connector.
func checkTLSFiles(in installation.Installation) catalog.Message {
	for _, name := range in.TLSFiles {
		file, err := in.Files.Open(name)
		if err == nil {
			file.Close()
		}
		if (errors.Is(err, fs.ErrPermission) || servicefs.IsMissing(err)) && !resources.IsCreatedAtStart(name) {
			return catalog.New(catalog.CheckTLSFileUnreadable, "file", name, "user", cmp.Or(in.User.Name, "root"))
		}
	}
	return catalog.Message{}
}

// findJava returns the Java programs that Tomcat may use, or why there is none. Both are empty if a script computes
// the location.
func findJava(env map[string]string, systemJava []string) (programs []string, problem catalog.Message) {
	if home := cmp.Or(env["JRE_HOME"], env["JAVA_HOME"]); home != "" {
		java := filepath.Join(home, "bin", "java")
		switch {
		case !installation.IsLiteralPath(home):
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
