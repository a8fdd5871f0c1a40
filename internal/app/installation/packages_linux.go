package installation

import (
	"bufio"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// serverPackage matches the packages of Tomcat, Apache and their modules. An application that an administrator installs
// as a package must still be equal on all members.
var serverPackage = regexp.MustCompile(`^(tomcat\d*(-(common|lib|admin|docs|examples|webapps|admin-webapps))?` +
	`|apache2(-\w+)?|httpd(-\w+)?|libapache2-mod-.+|mod_.+|javascript-common|php[\d.]*(-\w+)?)$`)

// systemTrustStores are generated from the package ca-certificates.
var systemTrustStores = []string{"/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/certs/java/cacerts",
	"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/pki/ca-trust/extracted/java/cacerts"}

// sharedJarDir holds the libraries of a distribution, such as database drivers, to which Tomcat's lib may link.
const sharedJarDir = "/usr/share/java/"

// IsPackaged reports whether a file is one of Tomcat's own jars, or has the content that the package or upstream archive of
// Tomcat or Apache has given it. Such files differ between members in the middle of every update. Links are followed.
func (in Installation) IsPackaged(path string) bool {
	if in.Kind == Jar || in.isArchive(path) {
		return false
	}
	if in.isTomcatJar(path) {
		return true
	}

	file, err := in.Files.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	info, statErr := file.Stat()
	realPath, linkErr := servicefs.RealPath(file)
	if statErr != nil || linkErr != nil {
		return false
	}
	if slices.Contains(systemTrustStores, realPath) || in.isFromUpstreamArchive(info) {
		return true
	}

	root, template := in.welcomePageDirs()
	if rest, isInRoot := relativeTo(root, path); isInRoot && hasDigest(file, md5.New(), debianPackages.lookUp(filepath.Join(template, rest))) {
		return true
	}
	if hasDigest(file, md5.New(), debianPackages.lookUp(realPath)) {
		return true
	}

	return hasDigest(file, sha256.New(), rpmPackages.lookUp(realPath))
}

// IsOptional reports whether an administrator decides if a packaged file exists, as with the links of a2enmod or a link to
// the distribution's database driver. Another content of such a file is an update, but its absence is a change.
func (in Installation) IsOptional(path string) bool {
	if in.Kind == Apache {
		return strings.HasSuffix(filepath.Dir(path), "-enabled")
	}
	if !strings.HasSuffix(path, ".jar") || tomcatJar.MatchString(filepath.Base(path)) {
		return false
	}

	// A later release may add a jar whose name is unknown here.
	target, _ := filepath.EvalSymlinks(path)
	return strings.HasPrefix(target, sharedJarDir) && !strings.HasPrefix(target, sharedJarDir+"tomcat")
}

// hasDigest reports whether a file has one of the hexadecimal digests.
func hasDigest(file *os.File, sum hash.Hash, digests []string) bool {
	const maxBytes = 256 << 20
	if len(digests) == 0 {
		return false
	}
	_, err := io.Copy(sum, io.NewSectionReader(file, 0, maxBytes))
	return err == nil && slices.Contains(digests, hex.EncodeToString(sum.Sum(nil)))
}

// readStamps returns the stamps of those of the named files in dir that exist.
func readStamps(dir string, names ...string) (stamps []fsutil.Stamp) {
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil {
			stamps = append(stamps, fsutil.StampOf(info))
		}
	}
	return stamps
}

// rpmIndex holds the SHA-256 digests that the RPM database has for the files of servers. It starts rpm once after each
// change of that database, and once for each shared jar, of which the service's user cannot create any.
type rpmIndex struct {
	dir   string                      // Contains the database.
	query func(args ...string) string // Runs rpm.

	mu       sync.Mutex
	stamps   []fsutil.Stamp // Of the database when it was read.
	readAt   time.Time
	wasEmpty bool // The query has returned nothing.
	digests  map[string][]string
}

var rpmPackages = &rpmIndex{dir: "/var/lib/rpm", query: runRPM}

func runRPM(args ...string) string {
	const program = "/usr/bin/rpm"
	if resources.IsProgramMissing(program) {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	const format = `[%{=NAME} %{FILEDIGESTS} %{FILENAMES}
]`
	return proc.Output(ctx, maxReadBytes, program, append([]string{"--query", "--queryformat", format}, args...)...)
}

func (x *rpmIndex) lookUp(path string) []string {
	x.mu.Lock()
	defer x.mu.Unlock()

	// The age covers a query that has failed, and a database in another place.
	const maxAge = time.Minute
	stamps := readStamps(x.dir, "rpmdb.sqlite", "Packages", "Packages.db")
	mayBeOutdated := (len(stamps) == 0 || x.wasEmpty) && time.Since(x.readAt) > maxAge
	if mayBeOutdated || !slices.Equal(stamps, x.stamps) {
		x.stamps, x.readAt = stamps, time.Now()
		x.digests = parseRPMFiles(x.query("--all", "tomcat*", "apache2*", "httpd*", "mod_*", "php*"))
		x.wasEmpty = len(x.digests) == 0
	}

	if _, isKnown := x.digests[path]; !isKnown && filepath.Dir(path)+"/" == sharedJarDir {
		x.digests[path] = parseRPMFiles(x.query("--file", path))[path]
	}
	return x.digests[path]
}

// parseRPMFiles returns the digests of the servers' files and of shared jars, by path.
func parseRPMFiles(output string) map[string][]string {
	digests := map[string][]string{}
	for line := range strings.Lines(output) {
		fields := strings.Fields(line)
		if len(fields) == 3 && (serverPackage.MatchString(fields[0]) || filepath.Dir(fields[2])+"/" == sharedJarDir) {
			digests[fields[2]] = append(digests[fields[2]], fields[1])
		}
	}
	return digests
}

// debianIndex holds the MD5 digests that dpkg and ucf have recorded for the files of servers.
type debianIndex struct {
	dir string // Contains the databases.

	mu      sync.Mutex
	stamps  []fsutil.Stamp // Of the databases when they were read.
	digests map[string][]string
}

var debianPackages = &debianIndex{dir: "/var/lib"}

// lookUp returns the digests of a file. In the middle of an update, it has two.
func (x *debianIndex) lookUp(path string) []string {
	x.mu.Lock()
	defer x.mu.Unlock()

	stamps := readStamps(x.dir, "dpkg/status", "dpkg/updates", "ucf/hashfile")
	if slices.Equal(stamps, x.stamps) {
		return x.digests[path]
	}
	x.stamps, x.digests = stamps, map[string][]string{}

	// dpkg lists configuration files as "PATH DIGEST". While it runs, the newest records are in its journal.
	isServer := false
	x.scan([]string{"dpkg/updates/[0-9]*", "dpkg/status"}, func(first, second string) {
		if first == "Package:" {
			isServer = serverPackage.MatchString(second)
		}
		if isServer && filepath.IsAbs(first) {
			x.digests[first] = append(x.digests[first], second)
		}
	})
	x.scan([]string{"ucf/hashfile", "dpkg/info/tomcat[0-9]*.md5sums", "dpkg/info/lib*-java.md5sums"}, func(digest, name string) {
		name = filepath.Join("/", name)
		if !strings.HasPrefix(name, "/usr/share/doc/") {
			x.digests[name] = append(x.digests[name], digest)
		}
	})
	return x.digests[path]
}

// scan visits the first two words of each line in the files that match the patterns.
func (x *debianIndex) scan(patterns []string, visit func(first, second string)) {
	for _, pattern := range patterns {
		names, _ := filepath.Glob(filepath.Join(x.dir, pattern))
		for _, name := range names {
			file, err := os.Open(name)
			if err != nil {
				continue // dpkg has merged its journal.
			}
			lines := bufio.NewScanner(file)
			lines.Buffer(nil, maxFileBytes)
			for lines.Scan() {
				if words := strings.Fields(lines.Text()); len(words) >= 2 {
					visit(words[0], words[1])
				}
			}
			file.Close()
		}
	}
}
