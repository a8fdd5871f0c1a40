package installation

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/filetype"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/shell"
	"hacluster/resources"
)

// Nothing is known about the application, so only names show whether it reads or writes the file of an option.
var (
	settingsOption = regexp.MustCompile(`(?i)conf|settings|properties|policy|licen[cs]e|pass(wor)?d|secret`)
	keyName        = regexp.MustCompile(`(?i)(keystore|truststore)$`)
	keyOption      = regexp.MustCompile(`(?i)keystore|truststore|keytab`)
	outputFile     = regexp.MustCompile(`(?i)` + filetype.Pattern(filetype.Output|filetype.Temporary) + `([.-]\d[^/]*)?$|^/var/(log|cache|lock)/|/logs?/`)
	outputOption   = regexp.MustCompile(`(?i)((^|[._-])(log|logging|out|output|pid)|(?-i:Log|Pid))[._-]?(file|path)([._-]?name)?$|[._-](log|out|pid)$`)
	programPath    = regexp.MustCompile(`/s?bin/[^/.]+$|\.so(\.[\d.]+)?$`)
)

// These patterns tell a file from other values, if its path is not known.
var (
	fileOption = regexp.MustCompile(`(?i)(conf|config|configuration|settings|properties|policy|keystore|truststore|keytab)$` +
		`|(conf|settings|properties|policy|store|key|licen[cs]e|pass|secret).*(file|location)$|(store|key|pass(wor)?d)[._-]?path$`)
	fileWithExtension = regexp.MustCompile(`^/(.*/)?[^/]*\.[A-Za-z]\w*$`)
	noSingleFile      = regexp.MustCompile(`^[\w*+.-]+:|:/|\.jar:`) // It is a URL or a search path.
)

// isKeyFile reports whether the path in an option or a variable names a key, a keystore or a certificate.
func isKeyFile(path string) bool {
	t := filetype.Of(path)
	return t.Is(filetype.Key) && t.Is(filetype.OfOption) || keyName.MatchString(path)
}

// jvmOptionVariables hold options that the JVM reads itself.
var jvmOptionVariables = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"}

// startFileOption matches the options that name a file which the JVM itself needs at its start. It captures the prefix and
// the path, but not the arguments of an agent.
var startFileOption = regexp.MustCompile(`^(?:(-javaagent:)([^=]*)|(-XX:VMOptionsFile=)(.*))`)

// An option identifies a setting of a JVM: a system property from -D, the prefix of a startFileOption, or an environment variable.
type option struct {
	name       string
	isVariable bool
}

// listOptions returns the values that each system property and variable of a JVM may have. optionVariables are those that
// its start script adds to the command line.
func listOptions(command []string, env map[string]string, optionVariables []string) map[option][]string {
	all := map[option][]string{}
	for name, value := range env { // order-free: fills a map
		if isOptionList := strings.Contains(value, " -") && !filepath.IsAbs(value); !isOptionList {
			all[option{name, true}] = strings.Split(strings.ReplaceAll(value, shell.Possible+" ", shell.Possible), shell.Possible)
		}
	}
	for _, word := range (JVM{Options: append(splitOptions(env, optionVariables), command...), Env: env}).listAllOptions() {
		if match := startFileOption.FindStringSubmatch(word); match != nil {
			prefix, path := option{name: match[1] + match[3]}, match[2]+match[4]
			all[prefix] = append(all[prefix], strings.ReplaceAll(path, shell.Possible, ""))
			continue
		}

		name, value, hasValue := strings.Cut(word, "=")
		if !hasValue || !strings.HasPrefix(name, "-D") {
			continue
		}
		property := option{name: name[2:]}
		if !strings.Contains(value, shell.Unknown) {
			delete(all, property) // Only a word that is certain replaces the earlier ones.
		}
		all[property] = append(all[property], strings.ReplaceAll(value, shell.Possible, ""))
	}
	return all
}

// splitOptions returns the words of variables such as JAVA_OPTS. catalina.sh passes them through "eval".
func splitOptions(env map[string]string, variables []string) (words []string) {
	for _, name := range variables {
		words = append(words, splitWords(expandVariables(env[name], env))...)
	}
	return words
}

// addOptionFiles adds the files that the options and the variables of a JVM name. scripts lists the files that may have
// changed Env since the unit.
func (in *Installation) addOptionFiles(unit resources.StartCheck, optionVariables, scripts []string) {
	isUnitRoots := areRootsAlone(in.Origins)
	areScriptsRoots := isUnitRoots && areRootsAlone(scripts)
	ofUnit, options := listOptions(unit.Command, unit.Env, optionVariables), listOptions(unit.Command, in.Env, optionVariables)

	for _, name := range slices.Concat(optionVariables, jvmOptionVariables) {
		if slices.ContainsFunc(splitWords(in.Env[name]), isUnknownOption) {
			in.omit(filesNamedIn(name), "it has options that are known only at run time")
		}
	}

	words := slices.Concat(unit.Command[1:], splitOptions(in.Env, append([]string{"JDK_JAVA_OPTIONS"}, optionVariables...)))
	for _, word := range words[:min(len(words), maxPaths)] {
		in.omitArgumentFile(strings.TrimPrefix(word, shell.Possible), unit.Dir)
	}

	// A short script can repeat a long value in thousands of variables.
	const maxValueBytes, valueCost = 256 << 10, 32
	budget := maxValueBytes
	byName := func(a, b option) int { return cmp.Compare(a.name, b.name) }
	for _, o := range slices.SortedFunc(maps.Keys(options), byName) {
		isNamedByRoot := areScriptsRoots || isUnitRoots && slices.Equal(options[o], ofUnit[o])

		// Log4j accepts a list, and java.security.policy accepts a second "=".
		for value := range strings.SplitSeq(strings.Join(options[o], ","), ",") {
			if budget -= valueCost + len(o.name) + len(value); budget < 0 {
				in.omit("further "+namedFilesNoun, whyConfigTooLarge)
				return
			}
			in.addOptionFile(o, strings.TrimPrefix(value, "="), unit.Dir, isNamedByRoot)
		}
	}
}

// omitArgumentFile lists the file from which Java reads further options, if a word of its command line is "@FILE".
func (in *Installation) omitArgumentFile(word, dir string) {
	const why = "Java reads options from that file"
	name, isFile := strings.CutPrefix(word, "@")
	switch path := literalPath(dir, name); {
	case !isFile, strings.HasPrefix(name, "@"): // Two signs stand for one.
	case IsLiteralPath(path):
		in.omitUnlessCompared(path, why)
		in.omit(filesNamedIn(path), why)
	default:
		in.omit("an argument file of Java", whyUnresolved)
	}
}

// isUnknownOption reports whether a word of a command line may be any -D option.
func isUnknownOption(word string) bool {
	word = strings.TrimPrefix(strings.ReplaceAll(word, shell.Unset, ""), "-D")
	return strings.HasPrefix(word, shell.Unknown)
}

// addOptionFile adds the file that one value of an option names, if any. A relative path starts at dir.
func (in *Installation) addOptionFile(o option, value, dir string, isNamedByRoot bool) {
	location, isURL := strings.CutPrefix(strings.TrimPrefix(value, "optional:"), "file:") // "optional:" is Spring's.
	if decoded, err := url.PathUnescape(location); isURL && err == nil {
		location = decoded
	}
	known := strings.TrimRight(removeMarks.Replace(location), "._-")
	isKey := isKeyFile(known)
	isStartFile := startFileOption.MatchString(o.name)
	hasKnownType := isKey || isStartFile || filetype.Of(known).Is(filetype.OfOption)
	isEvidentSetting := isStartFile || hasKnownType && settingsOption.MatchString(o.name) // It may be the configuration of a log.
	isOutput := !isEvidentSetting && (outputFile.MatchString(known) || outputOption.MatchString(o.name))
	if location == "" || isOutput || programPath.MatchString(known) && !isStartFile {
		return
	}

	if path := literalPath(dir, location); IsLiteralPath(path) {
		if filepath.IsAbs(location) || hasKnownType {
			isKey = isKey || keyOption.MatchString(o.name)
			in.addNamedFile(path, NamedFile{IsNamedByRoot: isNamedByRoot, IsKey: isKey, isReadAtStart: isKey || isStartFile,
				IsSetting: hasKnownType || isKey || settingsOption.MatchString(o.name)})
		}
		return
	}

	// A variable with a bare name such as CONF is usually a helper of the script.
	isFileOption := fileOption.MatchString(o.name) && (!o.isVariable || strings.Contains(o.name, "_"))
	namesFile := isFileOption || isEvidentSetting || fileWithExtension.MatchString(known)
	if namesFile && !noSingleFile.MatchString(known) && location != shell.Unset {
		in.omit(describeUnresolved(o.name))
	}
}

var removeMarks = strings.NewReplacer(shell.Unset, "", shell.Unknown, "")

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

// maxPathSteps limits the names that are looked up for one file, including those in links, which the service may have made.
const maxPathSteps = 64

var errPathTooDeep = errors.New("the path has too many parts")

// InspectNamedFiles returns the NamedFiles that exist as regular files, or that the service cannot reach. It never accesses a
// network file system, whose files are the same on all members, and whose server may be down.
func (in Installation) InspectNamedFiles() (found []FoundFile) {
	if len(in.NamedFiles) == 0 {
		return nil
	}
	mounts, steps := readOwnMounts(), 0
	readLink := func(path string) (string, error) {
		steps++
		switch {
		case steps > maxPathSteps:
			return "", errPathTooDeep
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
		steps = 0
		if f.Target, err = fsutil.ReplaceLinks(path, readLink); err == nil {
			f.Info, err = in.Files.Stat(path)
		}
		switch {
		case servicefs.IsDenied(err) && f.IsSetting, errors.Is(err, errPathTooDeep):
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
