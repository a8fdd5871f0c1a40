package installation

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/textfile"
	"hacluster/resources"
)

var apachePrograms = []string{"apachectl", "apache2ctl", "apache2", "httpd", "start_apache2"}

// maxApacheFiles limits the files and directories that are read for one configuration.
const maxApacheFiles = 2000

// describeApache completes a description, or returns false if the unit starts no Apache with a known configuration.
func describeApache(in *Installation, unit resources.StartCheck, _ resources.Spec) bool {
	if !slices.Contains(apachePrograms, filepath.Base(unit.Command[0])) {
		return false
	}
	in.Base, in.ConfigFile = locateApache(in.Files, unit)
	if in.ConfigFile == "" || !in.mayName(in.ConfigFile) {
		return false
	}
	in.Kind = Apache

	// Debian's apachectl reads the variables that the configuration uses.
	envvars := filepath.Join(in.Base, "envvars")
	in.addPath(envvars)
	if servicefs.IsRootsAlone(envvars) {
		maps.Copy(in.Env, resources.ReadVariables(in.Files, envvars))
	}

	in.addPath(in.ConfigFile)
	in.StartsAsRoot = unit.User.IsRoot()
	reader := apacheReader{in: in, root: in.Base, visited: map[string]bool{}}
	reader.include(in.ConfigFile)
	in.Home = in.Base
	return true
}

// locateApache returns the initial ServerRoot and the main configuration file, or empty strings.
func locateApache(files servicefs.FS, unit resources.StartCheck) (root, configFile string) {
	roots := []string{"/etc/apache2", "/etc/httpd"}
	if prefix := filepath.Dir(filepath.Dir(unit.Command[0])); prefix != "/usr" && prefix != "/" {
		roots = slices.Insert(roots, 0, prefix) // Apache was built from source.
	}
	if chosen := cmp.Or(optionValue(unit.Command, "-d"), unit.Env["APACHE_CONFDIR"]); chosen != "" {
		roots = []string{chosen}
	}
	names := []string{"apache2.conf", "conf/httpd.conf", "httpd.conf"}
	if chosen := optionValue(unit.Command, "-f"); chosen != "" {
		names = []string{chosen}
	}

	for _, root := range roots {
		if _, err := files.Stat(root); err != nil || !IsLiteralPath(root) {
			continue
		}
		for _, name := range names {
			if file := literalPath(root, name); isRegularFile(files, file) {
				return filepath.Clean(root), file
			}
		}
	}
	return "", ""
}

// apacheReader collects the files that Apache's configuration names. It does not evaluate sections such as <IfModule>.
type apacheReader struct {
	in      *Installation
	root    string // The current ServerRoot.
	visited map[string]bool
}

// include reads the files and directories that match a pattern.
func (r *apacheReader) include(pattern string) {
	matches, _ := r.in.Files.Glob(pattern) // The comparison reports a directory that cannot be read.
	for _, path := range matches {
		if r.visited[path] || len(r.visited) >= maxApacheFiles {
			continue
		}
		r.visited[path] = true

		// A file that may not name arbitrary paths is compared, but none of its directives is followed.
		if !r.in.mayName("/", path) {
			continue
		}
		text, err := r.in.Files.ReadFile(path, maxFileBytes)
		if err != nil {
			r.include(filepath.Join(path, "*"))
			continue
		}
		r.in.ConfigSources = append(r.in.ConfigSources, path)
		for line := range strings.Lines(lineJoiner.Replace(string(textfile.Decode(text)))) {
			r.readDirective(strings.TrimSpace(line))
		}
	}
}

var lineJoiner = strings.NewReplacer("\\\r\n", "", "\\\n", "")

func (r *apacheReader) readDirective(line string) {
	if strings.HasPrefix(line, "#") {
		return
	}
	words := splitWords(ExpandProperties(line, r.in.Env))
	if len(words) < 2 {
		return
	}
	r.readAccount(strings.ToLower(words[0]), words[1])
	path := literalPath(r.root, words[1])
	if path == "" {
		return
	}

	switch strings.ToLower(words[0]) {
	case "define":
		if len(words) > 2 && len(r.in.Env) < maxApacheFiles {
			r.in.Env[words[1]] = words[2]
		}
	case "documentroot":
		r.in.DocumentRoots = appendPath(r.in.DocumentRoots, path)
	case "alias":
		r.in.DocumentRoots = appendPath(r.in.DocumentRoots, literalPath(r.root, words[len(words)-1]))
	case "serverroot":
		r.root = path
	case "include", "includeoptional":
		r.in.addPath(path)
		r.include(path)
	case "jkworkersfile", "jkmountfile", "authgroupfile": // AuthUserFile is omitted, because htpasswd adds a random salt.
		r.in.addPath(path)
	case "sslcertificatefile":
		r.in.certificates = appendPath(r.in.certificates, path)
		r.in.addTLSFile(path)
	case "sslcertificatekeyfile", "sslcertificatechainfile", "sslcacertificatefile", "sslproxycacertificatefile",
		"sslproxymachinecertificatefile":
		r.in.addTLSFile(path)
	}
}

// readAccount applies the directives User and Group, which have an effect only if Apache starts as root. From then on, Files
// opens the paths that this account can influence as that account. Root still opens its own configuration and keys.
func (r *apacheReader) readAccount(directive, value string) {
	if !r.in.StartsAsRoot {
		return
	}
	switch name := strings.TrimPrefix(value, "#"); directive { // "#33" is a numeric ID.
	case "user":
		r.in.User.Name = name
	case "group":
		r.in.User.Groups = []string{name}
	default:
		return
	}
	r.in.Files = servicefs.ForWorkers(r.in.User)
}
