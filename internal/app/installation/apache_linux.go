package installation

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/textfile"
	"hacluster/resources"
)

var apachePrograms = []string{"apachectl", "apache2ctl", "apache2", "httpd", "start_apache2"}

const (
	// maxApacheFiles limits how often a file or directory is read for one configuration.
	maxApacheFiles = 10_000

	// ownPasswordFile has the account with which the cluster signs in to Apache. Administrators run htpasswd for it on each
	// server, which gives the same password different hashes.
	ownPasswordFile = "had.passwd"
)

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
	if _, err := in.Files.Stat(envvars); err == nil {
		in.Env["APACHE_CONFDIR"] = in.Base
		in.ConfigSources = in.readScript(envvars)
	}

	in.addPath(in.ConfigFile)
	in.StartsAsRoot = unit.User.IsRoot()
	reader := apacheReader{in: in, root: in.Base, defines: map[string]string{}, isSet: map[string]bool{}, sources: map[string]bool{},
		isNamedByRoot: areRootsAlone(in.Origins)}
	arguments := strings.Join(slices.Concat(unit.Command, splitWords(in.Env["APACHE_ARGUMENTS"])), " ")
	for _, match := range defineOption.FindAllStringSubmatch(arguments, -1) {
		reader.isSet[match[1]] = true
	}
	reader.include(in.ConfigFile)
	in.Home = in.Base
	return true
}

var defineOption = regexp.MustCompile(` -D ?(\S+)`)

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

// apacheReader collects the files that Apache's configuration names. Sections such as <IfModule> hide no file, because the
// configuration must be equal in any case.
type apacheReader struct {
	in      *Installation
	root    string            // The current ServerRoot.
	defines map[string]string // The values of Define, which have priority over Env.
	isSet   map[string]bool   // The names that <IfDefine> finds.

	including []string // The files and directories that are being read.
	isNew     bool     // They were found through a variable or past the limit of version 2.2. See Installation.NewPaths.
	sources   map[string]bool
	readFiles int
	readBytes int

	isNamedByRoot  bool // Origins and the first checkedSources of ConfigSources are root's alone.
	checkedSources int
}

// apacheFile holds the open sections of one configuration file.
type apacheFile struct {
	conditions []bool // Whether each <IfDefine> applies.
	isInMacro  bool
}

// include reads the files and directories that match a pattern. A file can be included again with other variables.
func (r *apacheReader) include(pattern string) {
	matches, _ := r.in.Files.Glob(pattern) // The comparison reports a directory that cannot be read.
	for _, path := range matches {
		switch {
		case slices.Contains(r.including, path):
		case r.readFiles >= maxApacheFiles || r.readBytes >= maxReadBytes:
			r.in.omit(filesNamedIn("the rest of Apache's configuration"), whyConfigTooLarge)
			return
		default:
			r.including = append(r.including, path)
			r.readFile(path)
			r.including = r.including[:len(r.including)-1]
		}
	}
}

func (r *apacheReader) readFile(path string) {
	r.readFiles++
	r.isNew = r.isNew || r.readFiles > apacheFilesOfVersion22
	isTrusted := r.in.mayName("/", path)
	text, err := r.in.Files.ReadFile(path, maxFileBytes+1)
	r.readBytes += len(text)

	// A file that may not name arbitrary paths is compared, but none of its directives is followed.
	switch {
	case !isTrusted:
		if err != nil || pathDirectivePattern.Match(text) {
			r.in.omit(filesNamedIn(path), whyUntrusted)
		}
		return
	case err != nil:
		r.include(filepath.Join(path, "*"))
		return
	case len(text) > maxFileBytes:
		r.in.omit(filesNamedIn(path), whyFileTooLarge)
	}

	if !r.sources[path] {
		r.sources[path], r.in.ConfigSources = true, append(r.in.ConfigSources, path)
	}
	file := apacheFile{}
	for line := range strings.Lines(lineJoiner.Replace(string(textfile.Decode(text)))) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
			r.readLine(&file, line)
		}
	}
}

var lineJoiner = strings.NewReplacer("\\\r\n", "", "\\\n", "")

// pathDirectives matches the directives that name a compared file.
const pathDirectives = `include|includeoptional|jkworkersfile|jkmountfile|authuserfile|authgroupfile` +
	`|ssl(certificate|certificatekey|certificatechain|cacertificate|proxycacertificate|proxymachinecertificate)file`

var (
	pathDirectivePattern = regexp.MustCompile(`(?im)^\s*(` + pathDirectives + `)(\s|$)`)
	apacheVariable       = regexp.MustCompile(`\$\{[^}]*\}`)
)

// expand replaces ${NAME} once, as Apache does. It keeps an unknown name.
func (r *apacheReader) expand(line string) string {
	budget := 4 * maxPathBytes
	return apacheVariable.ReplaceAllStringFunc(line, func(reference string) string {
		name := reference[2 : len(reference)-1]
		value, isKnown := r.defines[name]
		if !isKnown {
			value, isKnown = r.in.Env[name]
		}
		if !isKnown || len(value) > budget {
			return reference
		}
		budget -= len(value)
		r.readBytes += len(value)
		return value
	})
}

func (r *apacheReader) readLine(file *apacheFile, line string) {
	if strings.HasPrefix(line, "<") {
		line = strings.TrimSuffix(line, ">")
	}
	words := splitWords(r.expand(line))
	if len(words) == 0 {
		return
	}
	directive, args := strings.ToLower(words[0]), words[1:]
	switch directive {
	case "</ifdefine":
		file.conditions = file.conditions[:max(0, len(file.conditions)-1)]
	case "</macro":
		file.isInMacro = false
	}
	if len(args) == 0 {
		return
	}

	// The arguments of a macro can begin with other characters than "$".
	path := literalPath(r.root, args[0])
	if file.isInMacro && strings.ContainsAny(args[0], "%@") {
		path = ""
	}

	switch directive {
	case "<ifdefine":
		name, isNegated := strings.CutPrefix(args[0], "!")
		file.conditions = append(file.conditions, r.isSet[name] != isNegated)
	case "<macro":
		file.isInMacro = true
	case "define", "undefine":
		r.define(directive == "define", args, !slices.Contains(file.conditions, false))
	case "user", "group":
		r.readAccount(directive, args[0])
	case "documentroot":
		r.in.DocumentRoots = appendPath(r.in.DocumentRoots, path)
	case "alias":
		r.in.DocumentRoots = appendPath(r.in.DocumentRoots, literalPath(r.root, args[len(args)-1]))
	case "serverroot":
		if path == "" {
			r.in.omit("the files beneath "+describeValue(args[0]), whyUnresolved)
		}
		r.root = cmp.Or(path, r.root)
	}

	switch {
	case !pathDirectivePattern.MatchString(directive):
	case path != "":
		r.addFile(directive, path, r.isNew || HasReference(line))
	case !urlPattern.MatchString(args[0]): // A key can also be in a token, as in "pkcs11:...".
		r.in.omit(describeValue(args[0]), whyUnresolved)
	}
}

// define applies Define or UnDefine. In a section that does not apply, Define only provides a value for the paths of that section.
func (r *apacheReader) define(isSet bool, args []string, applies bool) {
	name := args[0]
	_, hasValue := r.defines[name]
	_, isInEnv := r.in.Env[name]
	if applies {
		r.isSet[name] = isSet
	}
	switch {
	case !isSet && applies:
		delete(r.defines, name)
	case isSet && len(args) > 1 && (applies || !hasValue && !isInEnv):
		r.defines[name] = args[1]
	}
}

// addFile adds the file of one of pathDirectives.
func (r *apacheReader) addFile(directive, path string, isNew bool) {
	if isNew {
		r.in.markNew(path)
	}
	switch directive {
	case "include", "includeoptional":
		r.in.addPath(path)
		wasNew := r.isNew
		r.isNew = isNew
		r.include(path)
		r.isNew = wasNew || r.readFiles > apacheFilesOfVersion22
	case "jkworkersfile", "jkmountfile":
		r.in.addPath(path)
	case "authgroupfile":
		r.in.passwordFiles = appendPath(r.in.passwordFiles, path)
		r.in.addPath(path)
	case "authuserfile":
		r.in.passwordFiles = appendPath(r.in.passwordFiles, path)
		if filepath.Base(path) != ownPasswordFile {
			r.isNamedByRoot = r.isNamedByRoot && areRootsAlone(r.in.ConfigSources[r.checkedSources:])
			r.checkedSources = len(r.in.ConfigSources)
			r.in.addNamedFile(path, NamedFile{IsNamedByRoot: r.isNamedByRoot, IsSetting: true, IsKey: true})
		}
	case "sslcertificatefile":
		r.in.certificates = appendPath(r.in.certificates, path)
		r.in.addTLSFile(path)
	default:
		r.in.addTLSFile(path)
	}
}

// readAccount applies the directives User and Group, which have an effect only if Apache starts as root. From then on, Files
// opens the paths that this account can influence as that account. Root still opens its own configuration and keys.
func (r *apacheReader) readAccount(directive, value string) {
	if !r.in.StartsAsRoot {
		return
	}
	name := strings.TrimPrefix(value, "#") // "#33" is a numeric ID.
	if directive == "user" {
		r.in.User.Name = name
	} else {
		r.in.User.Groups = []string{name}
	}
	r.in.Files = servicefs.ForWorkers(r.in.User)
}
