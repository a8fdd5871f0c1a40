package installation

import (
	"cmp"
	"io/fs"
	"os"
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
	reader := apacheReader{in: in, root: in.Base, apacheVariables: newApacheVariables(in.Env), sources: map[string]bool{},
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
	apacheVariables
	in   *Installation
	root string // The current ServerRoot.

	including []fs.FileInfo // The files and directories that are being read.
	sources   map[string]bool
	readFiles int
	readBytes int
	isInMacro bool

	isNamedByRoot  bool // Origins and the first checkedSources of ConfigSources are root's alone.
	checkedSources int
}

// include reads the files and directories that match a pattern. A file can be included again with other variables.
func (r *apacheReader) include(pattern string) {
	matches, _ := r.in.Files.Glob(pattern) // The comparison reports a directory that cannot be read.
	for _, path := range matches {
		info, _ := r.in.Files.Stat(path)
		switch {
		case slices.ContainsFunc(r.including, func(outer fs.FileInfo) bool { return os.SameFile(outer, info) }):
		case r.readFiles >= maxApacheFiles || r.readBytes >= maxReadBytes:
			r.in.omit(filesNamedIn("the rest of Apache's configuration"), whyConfigTooLarge)
			return
		default:
			r.including = append(r.including, info)
			r.readFile(path)
			r.including = r.including[:len(r.including)-1]
		}
	}
}

func (r *apacheReader) readFile(path string) {
	r.readFiles++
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
	outerSections, wasInMacro := len(r.sections), r.isInMacro
	for line := range strings.Lines(lineJoiner.Replace(string(textfile.Decode(text)))) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
			r.readLine(line)
		}
	}
	r.sections, r.isInMacro = r.sections[:min(outerSections, len(r.sections))], wasInMacro
}

var lineJoiner = strings.NewReplacer("\\\r\n", "", "\\\n", "")

// pathDirectives matches the directives that name a file which Apache reads.
const pathDirectives = `include|includeoptional|jkworkersfile|jkmountfile|auth(dbm)?(user|group)file|rewritemap` +
	`|ssl(certificate|certificatekey|certificatechain|proxymachinecertificate)file|ssl(proxy)?ca(certificate|revocation)(file|path)`

var (
	pathDirectivePattern = regexp.MustCompile(`(?im)^\s*(` + pathDirectives + `)(\s|$)`)
	apacheWord           = regexp.MustCompile(`(` + quotedText + `)|\S+`) // Only a quote at the start of a word counts.
	serverName           = regexp.MustCompile(`^(?:\w+://)?([\w.-]+)(?::\d+)?$`)
	fileMap              = regexp.MustCompile(`(?i)^(?:txt|rnd|(dbm)(?:=\w+)?):(.+)`)
)

// readLine reads a line once for each value that its variables may have.
func (r *apacheReader) readLine(line string) {
	if strings.HasPrefix(line, "<") {
		line = strings.TrimSuffix(line, ">")
	}
	variants := r.expand(line)
	if strings.HasPrefix(line, "<") {
		variants = variants[len(variants)-1:]
	}
	for i, variant := range variants {
		if variant != line {
			r.readBytes += len(variant)
		}
		const maxWords = 3 // No directive of interest has more.
		var words []string
		for _, match := range apacheWord.FindAllStringSubmatch(variant, maxWords) {
			if match[1] != "" {
				match[0] = unquote(match[1])
			}
			words = append(words, match[0])
		}
		if len(words) > 0 {
			r.readDirective(strings.ToLower(words[0]), words[1:], apacheLine{isAmbiguous: len(variants) > 1, isRepeated: i > 0})
		}
	}
}

// apacheLine says how a directive results from its line.
type apacheLine struct {
	isAmbiguous bool // Its variables have several possible values.
	isRepeated  bool // It has already been read with other values.
	isDBM       bool // It names a RewriteMap of the type dbm.
}

func (r *apacheReader) readDirective(directive string, args []string, line apacheLine) {
	switch directive {
	case "</ifdefine", "</ifmodule", "</iffile", "</ifversion", "</ifdirective", "</ifsection":
		r.closeSection()
	case "</macro":
		r.isInMacro = false
	}
	if len(args) == 0 {
		return
	}
	if directive == "rewritemap" {
		match := fileMap.FindStringSubmatch(args[len(args)-1])
		if match == nil {
			return
		}
		args, line.isDBM = match[2:], match[1] != ""
	}

	// The arguments of a macro can begin with other characters than "$".
	path := literalPath(r.root, args[0])
	if r.isInMacro && strings.ContainsAny(args[0], "%@") {
		path = ""
	}

	switch directive {
	case "<ifdefine":
		r.openIfDefine(args[0])
	case "<ifmodule", "<iffile", "<ifversion", "<ifdirective", "<ifsection":
		r.openUncertainSection()
	case "<macro":
		r.isInMacro = true
	case "define", "undefine":
		r.define(directive == "define", args, line.isRepeated)
	case "user", "group":
		r.readAccount(directive, args[0])
	case "servername": // The syntax is [scheme://]name[:port].
		if match := serverName.FindStringSubmatch(args[0]); match != nil {
			r.in.ServerNames = appendPath(r.in.ServerNames, match[1])
		}
	case "documentroot":
		r.in.DocumentRoots = appendPath(r.in.DocumentRoots, path)
	case "alias":
		r.in.DocumentRoots = appendPath(r.in.DocumentRoots, literalPath(r.root, args[len(args)-1]))
	case "serverroot":
		if path == "" {
			r.in.omit("the files beneath ServerRoot", whyUnresolved)
		}
		r.root = cmp.Or(path, r.root)
	}

	switch {
	case !pathDirectivePattern.MatchString(directive):
	case path != "":
		r.addFile(directive, path, line)
	case !urlPattern.MatchString(args[0]): // A key can also be in a token, as in "pkcs11:...".
		r.in.omit(describeUnresolved(directive))
	}
}

// addFile adds the file of one of pathDirectives.
func (r *apacheReader) addFile(directive, path string, line apacheLine) {
	key := NamedFile{IsSetting: true, IsKey: true}
	switch directive {
	case "include", "includeoptional":
		r.in.addPath(path)
		r.include(path)
	case "jkworkersfile", "jkmountfile":
		r.in.addPath(path)
	case "authgroupfile":
		r.in.passwordFiles = appendPath(r.in.passwordFiles, path)
		r.in.addPath(path)
	case "authuserfile":
		r.in.passwordFiles = appendPath(r.in.passwordFiles, path)
		if filepath.Base(path) != ownPasswordFile {
			r.addNamedFiles(key, path)
		}
	case "authdbmuserfile", "authdbmgroupfile":
		r.addNamedFiles(key, listDBMFiles(path)...)
	case "rewritemap":
		r.addNamedFiles(NamedFile{}, path)
		if line.isDBM {
			r.addNamedFiles(NamedFile{}, listDBMFiles(path)...)
		}
	case "sslcarevocationfile", "sslcarevocationpath", "sslproxycarevocationfile", "sslproxycarevocationpath":
		r.in.omit(path, whyRevocationList)
	case "sslcacertificatepath", "sslproxycacertificatepath":
		if path != "/etc/ssl/certs" && path != "/etc/pki/tls/certs" && !isSystemFile(path) {
			r.in.omit(path, "it is a directory of certificates")
		}
	default:
		if directive == "sslcertificatefile" {
			r.in.certificates = appendPath(r.in.certificates, path)
		}
		if line.isAmbiguous { // A missing file among TLSFiles would make the member not ready.
			key.isReadAtStart = true
			r.addNamedFiles(key, path)
		} else {
			r.in.addTLSFile(path)
		}
	}
}

// addNamedFiles adds files that are compared if they exist.
func (r *apacheReader) addNamedFiles(file NamedFile, paths ...string) {
	r.isNamedByRoot = r.isNamedByRoot && areRootsAlone(r.in.ConfigSources[r.checkedSources:])
	r.checkedSources = len(r.in.ConfigSources)
	file.IsNamedByRoot = r.isNamedByRoot
	for _, path := range paths {
		r.in.addNamedFile(path, file)
	}
}

// listDBMFiles returns the files in which the DBM libraries may keep a database.
func listDBMFiles(path string) []string {
	return []string{path, path + ".db", path + ".dir", path + ".pag"}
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
