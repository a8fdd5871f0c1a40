package installation

import (
	"path/filepath"
	"regexp"
	"strings"

	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// springSettings matches the files that Spring Boot reads in a directory, including those of its profiles.
var springSettings = []string{"application*.properties", "application*.yml", "application*.yaml"}

// springTLSFile matches a key beneath server.ssl and its value, in a properties file or in YAML.
var springTLSFile = regexp.MustCompile(`(?m)^(?:[ \t]+|[\w.-]*ssl\.)(key-store|trust-store|certificate|certificate-private-key)` +
	`[ \t]*[=:][ \t]*["']?([\w/.$][^\s"']*)`)

// describeJar completes a description, or returns false if the unit starts no executable jar.
func describeJar(in *Installation, unit resources.StartCheck, spec resources.Spec) bool {
	// A jar with a launch script is itself the program.
	name := optionValue(unit.Command, "-jar")
	if strings.HasSuffix(unit.Command[0], ".jar") {
		name = unit.Command[0]
	}
	jar := literalPath(unit.Dir, name)
	if !IsLiteralPath(jar) {
		return false
	}

	dir, stem := filepath.Dir(jar), strings.TrimSuffix(jar, filepath.Ext(jar))
	in.Kind, in.Base, in.Home = Jar, dir, dir
	in.Files = in.Files.Within(dir)
	in.Applications = []Application{{Name: filepath.Base(stem), ContextPath: "/", Source: jar, Form: FormJar}}
	in.Versions = map[string]string{javaOf + spec.Name: versionPattern.FindString(in.readJavaVersion(unit.Command[0]))}
	in.addPath(jar)
	in.addPath(stem + ".conf") // The launch script reads it.

	workingDir := dir
	if IsLiteralPath(unit.Dir) {
		workingDir = unit.Dir
	}
	var settings []string
	for _, pattern := range listSpringLocations(unit, dir, workingDir) {
		if !in.mayName(pattern) {
			in.omit(filesNamedIn("the options of "+in.Resource), whyUntrusted)
			continue
		}
		// The service's user may be unable to list the directory, which would make the whole comparison fail.
		found, err := in.Files.Glob(pattern)
		if !servicefs.IsDenied(err) {
			in.addPath(pattern)
		}
		for _, file := range found {
			settings = appendPath(settings, file)
		}
	}

	var optionVariables []string
	if name == unit.Command[0] {
		optionVariables = []string{"JAVA_OPTS"}
	}
	in.addOptionFiles(unit, optionVariables, nil)

	in.ConfigSources = settings
	for _, file := range settings {
		for _, match := range springTLSFile.FindAllStringSubmatch(resources.ReadScript(in.Files, file), maxPaths) {
			key, value := match[1], ExpandProperties(match[2], in.Env)
			path := literalPath(workingDir, value)
			isVariable := value != match[2]
			switch {
			case urlPattern.MatchString(value):
				continue

			// A variable may hold the key itself.
			case path == "", isVariable && !isKeyFile(path):
				in.omit(describeUnresolved("ssl." + key))
				continue
			case !in.mayName(path, file):
				in.omit(filesNamedIn(file), whyUntrusted)
				continue
			}
			in.addTLSFile(path)
			if key == "certificate" {
				in.certificates = appendPath(in.certificates, path)
			}
		}
	}
	return true
}

// listSpringLocations returns the patterns of a Spring Boot application's settings.
func listSpringLocations(unit resources.StartCheck, jarDir, workingDir string) (patterns []string) {
	lists := []string{jarDir + "/", jarDir + "/config/", "./", "config/",
		unit.Env["SPRING_CONFIG_LOCATION"], unit.Env["SPRING_CONFIG_ADDITIONAL_LOCATION"]}
	for _, arg := range unit.Command {
		option, value, _ := strings.Cut(arg, "=")
		if strings.HasSuffix(option, "spring.config.location") || strings.HasSuffix(option, "spring.config.additional-location") {
			lists = append(lists, value)
		}
	}

	// A location that ends with a slash is a directory.
	for location := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		path := literalPath(workingDir, strings.TrimPrefix(location, "optional:"))
		if path == "" || !strings.HasSuffix(location, "/") {
			patterns = appendPath(patterns, path)
			continue
		}
		for _, name := range springSettings {
			patterns = appendPath(patterns, filepath.Join(path, name))
		}
	}
	return patterns
}
