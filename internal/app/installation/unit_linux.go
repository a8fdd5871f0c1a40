package installation

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	sdunit "github.com/coreos/go-systemd/v22/unit"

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
		in.markNew(pattern)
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
	options, _ := sdunit.DeserializeOptions(bytes.NewReader(unit)) // systemd also uses what it can parse.
	var commands []string
	variables := map[string]string{}
	for _, option := range options {
		words := splitWords(strings.ReplaceAll(option.Value, "\\\n", " "))
		switch {
		case option.Section != "Service", len(words) == 0:
		case option.Name == "Environment":
			for _, word := range words {
				name, value, _ := strings.Cut(word, "=")
				variables[name] = value
			}

		// A command can have prefixes, of which "-" makes it optional (systemd.service(5)).
		case option.Name == "ExecStart", option.Name == "ExecStartPre":
			program := strings.TrimLeft(words[0], "@:+!")
			commands = append(commands, program)
			if len(words) > 1 && slices.Contains([]string{"sh", "bash", "dash"}, filepath.Base(program)) && filepath.IsAbs(program) {
				commands = append(commands, words[1])
			}
		}
	}

	paths = append(commands, variables["JAVA_HOME"], variables["JRE_HOME"], variables["CATALINA_HOME"], variables["CATALINA_BASE"])
	return slices.DeleteFunc(paths, func(path string) bool { return !IsLiteralPath(path) || strings.ContainsAny(path, `%\`) })
}
