package installation

import (
	"cmp"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/shell"
	"hacluster/resources"
)

// Describe returns the installation that a unit or command starts. The result is zero if the software or its directory
// is unknown.
func Describe(unit resources.StartCheck, spec resources.Spec) Installation {
	unit.Command = expandCommand(unit.Command, unit.Env)
	if len(unit.Command) == 0 {
		return Installation{}
	}

	for _, describe := range []func(*Installation, resources.StartCheck, resources.Spec) bool{describeApache, describeTomcat, describeJar} {
		in := Installation{Resource: spec.Name, User: unit.User, Files: servicefs.ForUser(unit.User),
			Origins: slices.Clone(unit.EnvFiles), Env: map[string]string{}}
		maps.Copy(in.Env, unit.Env)
		if describe(&in, unit, spec) {
			in.addCertbotFiles()
			in.addEnvironmentFiles(unit.EnvFiles)
			for _, file := range unit.AdminUnits {
				in.addUnit(file)
			}
			if in.Kind != Apache {
				in.Java = in.findJava(unit.Command[0])
			}
			in.addTrustStore(unit.Command)
			in.completeNamedFiles()
			return in
		}
	}
	return Installation{}
}

const whyUnprotected = "systemd reads it as root, but another account can replace it"

var variablePattern = regexp.MustCompile(`\$(\w+|\{\w+\})`)

// expandVariables replaces $NAME and ${NAME}, but keeps an unknown name. The size of the inserted values is limited, because the
// service may control both arguments.
func expandVariables(text string, env map[string]string) string {
	budget := shell.MaxScriptBytes
	return variablePattern.ReplaceAllStringFunc(text, func(reference string) string {
		value := env[strings.Trim(reference, "${}")]
		if value == "" || len(value) > budget {
			return reference
		}
		budget -= len(value)
		return value
	})
}

// expandCommand returns the words of a command line after systemd, or a shell with the option -c, has processed it.
func expandCommand(command []string, env map[string]string) (words []string) {
	for i, arg := range command {
		expanded := expandVariables(arg, env)
		isScript := i > 0 && command[i-1] == "-c"
		isList := strings.HasPrefix(arg, "$") && !strings.HasPrefix(arg, "${")
		if isScript || isList {
			words = append(words, splitWords(expanded)...)
		} else {
			words = append(words, expanded)
		}
	}
	return words
}

const quotedText = `"(?:\\.|[^"\\])*"|'[^']*'`

var (
	wordPattern    = regexp.MustCompile(`(?:` + quotedText + `|\\.|\S)+`)
	quotingPattern = regexp.MustCompile(quotedText + `|\\[ "'\\]`)
	quotedEscapes  = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// splitWords splits a line at the blanks that are neither quoted nor escaped, and removes the quoting.
func splitWords(line string) []string {
	const maxWords = shell.MaxScriptBytes
	words := wordPattern.FindAllString(line, maxWords)
	for i, word := range words {
		words[i] = quotingPattern.ReplaceAllStringFunc(word, unquote)
	}
	return words
}

// unquote returns the text of a match of quotingPattern.
func unquote(quoted string) string {
	switch quoted[0] {
	case '"':
		return quotedEscapes.Replace(quoted[1 : len(quoted)-1])
	case '\'':
		return quoted[1 : len(quoted)-1]
	}
	return quoted[1:]
}

// optionValue returns the argument that follows an option, or "".
func optionValue(command []string, option string) string {
	if i := slices.Index(command, option); i >= 0 && i+1 < len(command) {
		return command[i+1]
	}
	return ""
}

// addCertbotFiles completes each certificate in certbot's directory live/NAME. certbot renews a certificate only if its
// four files belong together.
func (in *Installation) addCertbotFiles() {
	names := []string{"cert.pem", "chain.pem", "fullchain.pem", "privkey.pem"}
	for _, path := range in.TLSFiles {
		dir := filepath.Dir(path)
		if filepath.Base(filepath.Dir(dir)) != "live" || !slices.Contains(names, filepath.Base(path)) {
			continue
		}
		for _, name := range names {
			in.addPath(filepath.Join(dir, name))
		}
	}
}

// addEnvironmentFiles compares the files of EnvironmentFile=.
func (in *Installation) addEnvironmentFiles(paths []string) {
	conf, _ := filepath.EvalSymlinks(filepath.Join(in.Base, "conf"))
	for _, path := range paths {
		file, err := in.Files.Open(path)
		if err == nil {
			file.Close()
		}
		_, isInConf := relativeTo(conf, path)
		isListed := in.Kind == Tomcat && isInConf
		switch {
		case !servicefs.IsDenied(err) && !isListed:
			in.addPath(path)
		case !servicefs.IsDenied(err), resources.IsCreatedAtStart(path):
		case servicefs.IsRootsAlone(path):
			in.UnitFiles = appendPath(in.UnitFiles, path)
		default:
			in.omit(path, whyUnprotected)
		}
	}
}

// readJavaVersion returns the version of the Java that the unit's program would use, or "" if that is unknown.
func (in Installation) readJavaVersion(program string) string {
	if program = in.findJava(program); program == "" {
		return ""
	}
	read := func(release string) string {
		return readJavaRelease(in.Files, filepath.Join(filepath.Dir(program), release))
	}
	return cmp.Or(read("../release"), read("../../release")) // Java 8 has its program in jre/bin.
}

// findJava returns the path, without links, of the Java that the unit's program would use, or "" if that is unknown.
func (in Installation) findJava(program string) string {
	var candidates []string
	switch home := cmp.Or(in.Env["JRE_HOME"], in.Env["JAVA_HOME"]); {
	case filepath.Base(program) == "java":
		candidates = []string{program}
	case home != "":
		candidates = []string{filepath.Join(home, "bin", "java")}
	case filepath.Base(in.Launcher) == debianLauncher:
		candidates, _ = filepath.Glob("/usr/lib/jvm/java-[1-9][0-9]-openjdk-*/bin/java")
		candidates = append(candidates, "/usr/lib/jvm/default-java/bin/java")
		slices.Reverse(candidates)
	case in.Launcher != "":
		for _, dir := range filepath.SplitList(cmp.Or(in.Env["PATH"], proc.SearchPath)) {
			candidates = append(candidates, filepath.Join(dir, "java"))
		}
	}

	for _, candidate := range candidates {
		if program, err := filepath.EvalSymlinks(candidate); err == nil && filepath.IsAbs(program) {
			return program
		}
	}
	return ""
}

// isOnLocalDrive returns false, because only Windows has drives.
func isOnLocalDrive(string) bool { return false }
