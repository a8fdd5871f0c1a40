package installation

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/shell"
	"hacluster/resources"
)

// Nothing is known about the application, so only names show whether it reads or writes the file of an option.
var (
	settingsFile   = regexp.MustCompile(`(?i)\.(xml|properties|ya?ml|conf|config|cfg|ini|toml|policy|security|groovy|env|jar)$`)
	settingsOption = regexp.MustCompile(`(?i)conf|settings|properties|policy|licen[cs]e|pass(wor)?d|secret`)
	keyFile        = regexp.MustCompile(`(?i)(\.(jks|jceks|bcfks|p12|pfx|pem|crt|cer|key|keytab)|keystore|truststore)$`)
	keyOption      = regexp.MustCompile(`(?i)keystore|truststore|keytab`)
	outputFile     = regexp.MustCompile(`(?i)\.(log|out|err|pid|lock|lck|tmp|hprof|jfr|trace|dump|sock)([.-]\d[^/]*)?$|^/var/(log|cache|lock)/|/logs?/`)
	outputOption   = regexp.MustCompile(`(?i)((^|[._-])(log|logging|out|output|pid)|(?-i:Log|Pid))[._-]?(file|path)([._-]?name)?$|[._-](log|out|pid)$`)
	programPath    = regexp.MustCompile(`/s?bin/[^/.]+$|\.so(\.[\d.]+)?$`)
)

// listOptions returns the system properties and the variables of a JVM. optionVariables are those that its start script
// adds to the command line.
func listOptions(command []string, env map[string]string, optionVariables []string) map[string]string {
	all := maps.Clone(env)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, JVM{Options: append(splitOptions(env, optionVariables), command...), Env: env}.properties())
	return all
}

// splitOptions returns the words of variables such as JAVA_OPTS. catalina.sh passes them through "eval".
func splitOptions(env map[string]string, variables []string) (words []string) {
	for _, name := range variables {
		words = append(words, splitWords(expandVariables(env[name], env))...)
	}
	return words
}

// addOptionFiles adds the files that the -D options and the variables of a JVM name. scripts lists the files that may have
// changed Env since the unit.
func (in *Installation) addOptionFiles(unit resources.StartCheck, optionVariables, scripts []string) {
	isUnitRoots := areRootsAlone(in.Origins)
	areScriptsRoots := isUnitRoots && areRootsAlone(scripts)
	ofUnit, options := listOptions(unit.Command, unit.Env, optionVariables), listOptions(unit.Command, in.Env, optionVariables)

	for _, name := range slices.Sorted(maps.Keys(options)) {
		if len(options[name]) > 4*maxPathBytes {
			continue
		}
		isNamedByRoot := areScriptsRoots || isUnitRoots && options[name] == ofUnit[name]

		// Log4j accepts a list, and java.security.policy accepts a second "=".
		for value := range strings.SplitSeq(strings.TrimPrefix(options[name], "="), ",") {
			known := strings.ReplaceAll(value, shell.Unknown, "")
			isKey := keyFile.MatchString(known)
			hasKnownType := isKey || settingsFile.MatchString(known)
			isAbsolute := strings.HasPrefix(strings.TrimPrefix(known, "file:"), "/")
			isEvidentSetting := hasKnownType && settingsOption.MatchString(name) // It may be the configuration of a log.
			isOutput := !isEvidentSetting && (outputFile.MatchString(known) || outputOption.MatchString(name))
			if !isAbsolute && !hasKnownType || isOutput || programPath.MatchString(known) {
				continue
			}

			path := literalPath(unit.Dir, value)
			isKey = isKey || keyOption.MatchString(name)
			switch {
			case IsLiteralPath(path):
				in.addNamedFile(path, NamedFile{IsNamedByRoot: isNamedByRoot, IsKey: isKey, isReadAtStart: isKey,
					IsSetting: hasKnownType || isKey || settingsOption.MatchString(name)})
			case known != value && isAbsolute && hasKnownType && !strings.ContainsAny(known, " :") && !secret.IsSensitiveName(name):
				in.omit(describeValue(value), whyUnresolved)
			}
		}
	}
}

// completeNamedFiles removes the NamedFiles that other rules cover, and those for which no account's rights would apply.
func (in *Installation) completeNamedFiles() {
	if len(in.NamedFiles) == 0 {
		return
	}
	covered := slices.Concat(in.UnitFiles, in.Paths)
	if in.Kind == Tomcat {
		covered = append(covered, fsutil.EvalLinks(filepath.Join(in.Base, "conf")), filepath.Join(in.Base, "temp"), filepath.Join(in.Base, "work"))
	}
	for _, apps := range in.AppBases {
		covered = append(covered, apps.Dir)
	}
	for _, app := range in.Applications {
		covered = append(covered, app.Source)
	}
	isCovered, patterns := map[string]bool{}, slices.DeleteFunc(slices.Clone(covered), func(path string) bool { return !servicefs.IsPattern(path) })
	for _, path := range covered {
		isCovered[path] = true
	}

	_, _, _, hasAccount := in.Files.IDs()
	maps.DeleteFunc(in.NamedFiles, func(path string, file NamedFile) bool {
		for dir := path; dir != "/"; dir = filepath.Dir(dir) {
			if isCovered[dir] {
				return true
			}
		}
		if matchesAny(patterns, path) {
			return true
		}

		//safeguard:option-named-by-service
		if !file.IsNamedByRoot && !hasAccount {
			if file.IsSetting {
				in.omit(filesNamedIn("the options of "+in.Resource), whyUntrusted)
			}
			return true
		}
		return false
	})
}

// InspectNamedFiles returns the NamedFiles that exist as regular files, or that the service cannot reach. It never accesses a
// network file system, whose files are the same on all members, and whose server may be down.
func (in Installation) InspectNamedFiles() (found []FoundFile) {
	if len(in.NamedFiles) == 0 {
		return nil
	}
	mounts := readOwnMounts()
	readLink := func(path string) (string, error) {
		switch {
		case path == "/":
			return "", nil
		case isOnShare(path, mounts):
			return "", errNotFollowed
		}
		return in.Files.Readlink(path)
	}

	for _, path := range slices.Sorted(maps.Keys(in.NamedFiles)) {
		f := FoundFile{NamedFile: in.NamedFiles[path], Path: path}
		var err error
		if f.Target, err = fsutil.ReplaceLinks(path, readLink); err == nil {
			f.Info, err = in.Files.Stat(path)
		}
		switch {
		case servicefs.IsDenied(err) && f.IsSetting:
			f.Info = nil
		case err != nil, !f.Info.Mode().IsRegular():
			continue
		default:
			f.IsOfSystem = isSystemFile(f.Target) || in.isInJava(f.Target)
			f.MayBeOutput = !f.IsSetting && (in.User.IsRoot() || servicefs.FindControl(f.Target).InfluenceOf(in.User).CanWrite)
		}
		found = append(found, f)
	}
	return found
}

// isInJava reports whether a path without links is in the directory of any Java, which has its program and a file "release".
func (in Installation) isInJava(path string) bool {
	for dir := filepath.Dir(path); dir != "/"; dir = filepath.Dir(dir) {
		if isRegularFile(in.Files, filepath.Join(dir, "release")) && isRegularFile(in.Files, filepath.Join(dir, "bin", "java")) {
			return true
		}
	}
	return false
}

// readOwnMounts returns the mount table of this process, or nil if it cannot be read.
func readOwnMounts() []proc.Mount {
	const maxTableBytes = 16 << 20
	mounts, _ := proc.ReadMounts(os.Getpid(), maxTableBytes)
	return mounts
}

// isOnShare reports whether a path is at or beneath a network file system, or a directory that may mount one when it is used.
func isOnShare(path string, mounts []proc.Mount) bool {
	return slices.ContainsFunc(mounts, func(m proc.Mount) bool {
		return (m.NetworkType() != "" || m.FSType == "autofs") && fsutil.IsBeneath(path, m.Point)
	})
}
