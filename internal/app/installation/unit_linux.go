package installation

import (
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/servicefs"
)

// addUnit compares the unit at a path, and its drop-ins. The path is listed even without a file, because the unit of a package
// may be overridden on only one member.
func (in *Installation) addUnit(path string) {
	pattern := strings.ReplaceAll(path, `\`, `\\`)
	switch info, err := os.Lstat(path); {
	case err == nil && !info.Mode().IsRegular():
		in.omit(path, "the unit is masked, or is a link to another file")
	case servicefs.IsRootsAlone(path):
		in.UnitFiles = append(in.UnitFiles, pattern)
	default:
		in.omit(path, whyUnprotected)
	}

	if servicefs.IsRootsAlone(path + ".d") {
		in.UnitFiles = append(in.UnitFiles, filepath.Join(pattern+".d", "*.conf"))
	} else {
		in.omit(path+".d", whyUnprotected)
	}
}

// ListUnitRequirements returns the programs with which a unit or a drop-in starts its service, and the directories of Java and
// Tomcat that it sets. It omits optional commands, and paths that systemd has to expand.
func ListUnitRequirements(unit []byte) (paths []string) {
	commands, variables := map[string][]string{}, map[string]string{}
	for name, value := range listServiceOptions(unit) {
		words := splitWords(value)
		switch {
		case name == "Environment":
			for _, word := range words {
				name, value, _ := strings.Cut(word, "=")
				variables[name] = value
			}
		case len(words) == 0:
			delete(commands, name)

		// A command can have prefixes, of which "-" makes it optional (systemd.service(5)).
		case name == "ExecStart", name == "ExecStartPre":
			program := strings.TrimLeft(words[0], "@:+!")
			commands[name] = append(commands[name], program)
			if len(words) > 1 && slices.Contains([]string{"sh", "bash", "dash", "env"}, filepath.Base(program)) && filepath.IsAbs(program) {
				commands[name] = append(commands[name], words[1])
			}
		}
	}

	paths = slices.Concat(commands["ExecStartPre"], commands["ExecStart"],
		[]string{variables["JAVA_HOME"], variables["JRE_HOME"], variables["CATALINA_HOME"], variables["CATALINA_BASE"]})
	return slices.DeleteFunc(paths, func(path string) bool { return !IsLiteralPath(path) || strings.ContainsAny(path, `%\`) })
}

// listServiceOptions yields the assignments in the section Service of a unit. The parser of go-systemd stops at a line of 2 KB,
// which Java's options often exceed.
func listServiceOptions(unit []byte) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		var section string
		var joined strings.Builder
		for line := range strings.Lines(string(unit) + "\n\n") {
			line = strings.TrimSpace(line)
			if strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
				continue
			}
			line, isContinued := strings.CutSuffix(line, `\`)
			joined.WriteString(line + " ")
			if isContinued {
				continue
			}

			line = strings.TrimSpace(joined.String())
			joined.Reset()
			if strings.HasPrefix(line, "[") {
				section = line
			}
			if name, value, isOption := strings.Cut(line, "="); isOption && section == "[Service]" && !yield(strings.TrimSpace(name), value) {
				return
			}
		}
	}
}
