package installation

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// JVM is a Java process that runs, or that a unit would start.
type JVM struct {
	Files   servicefs.FS
	Options []string          // The command line.
	Dir     string            // The working directory, or empty if it is unknown.
	Env     map[string]string // It is nil if it is unknown.
}

// Server is the configuration of a Tomcat. It omits paths that depend on unknown properties.
type Server struct {
	ServerElement
	Properties   Properties
	ModTime      time.Time // Of server.xml.
	AppBases     []AppBase
	Applications []Application
	HasCluster   bool // server.xml has a <Cluster> element.

	sources      []string // See Installation.ConfigSources.
	libraries    []string
	tlsFiles     []string
	certificates []string
}

// The service may control its configuration, so the amount that is inspected is limited.
const (
	maxHosts     = 16
	maxApps      = 128 // For each host.
	maxArchives  = 32  // WAR files that are opened because they are not unpacked.
	maxPaths     = 256 // For each kind of path that a configuration can name.
	maxPathBytes = 1024
	maxNameBytes = 255 // For an engine, a host, an application, and a reported entry of an archive.
	maxFileBytes = 1 << 20
	maxReadBytes = 16 << 20 // For all configuration files together.
)

// serverReader holds the state of one call of ReadServer.
type serverReader struct {
	JVM
	Server
	base           string
	dirs           []string // The boundary of Files.
	openedArchives int
	readBytes      int
}

func newServerReader(jvm JVM) *serverReader {
	r := &serverReader{JVM: jvm, base: jvm.CatalinaBase()}
	r.dirs = []string{r.base, jvm.properties()[homeProperty], filepath.Dir(r.path(r.serverXMLName()))}
	r.Files = r.Files.Within(r.dirs...)
	return r
}

// admit makes a directory readable on Windows, where applications are often on another drive. server.xml has been parsed by
// then, so it cannot include a file from there.
func (r *serverReader) admit(dir string) {
	if isOnLocalDrive(dir) {
		r.dirs = appendPath(r.dirs, dir)
		r.Files = r.Files.Within(r.dirs...)
	}
}

// ReadServer reads the configuration of the Tomcat in a JVM. Errors never quote the files.
func ReadServer(jvm JVM) (Server, error) { return newServerReader(jvm).read() }

func (r *serverReader) read() (_ Server, err error) {
	configFile := r.path(r.serverXMLName())
	r.sources = []string{configFile, r.path(propertiesFile)}
	if r.ServerElement, err = r.readServerXML(); err != nil {
		return Server{sources: r.sources}, err
	}
	if info, err := r.Files.Stat(configFile); err == nil {
		r.ModTime = info.ModTime()
	}
	r.Properties = r.readProperties()

	// A directory on the class path may also hold what an application writes, so only jars count.
	for entry := range strings.SplitSeq(r.Properties.Public["common.loader"]+","+r.Properties.Public["shared.loader"], ",") {
		if path := r.resolve(r.base, strings.Trim(entry, `" `)); strings.HasSuffix(path, ".jar") {
			r.libraries = appendPath(r.libraries, path)
		}
	}

	for _, service := range r.Services {
		for _, c := range service.Connectors {
			if r.isTrue(c.TLS, false) {
				r.addTLSFiles(c.tlsAttributes)
			}
		}
		for _, host := range service.Engine.Hosts {
			host.Cluster = cmp.Or(host.Cluster, service.Engine.Cluster)
			r.HasCluster = r.HasCluster || host.Cluster != nil
			r.addHost(service.Engine, host)
		}
	}
	return r.Server, nil
}

// appendPath adds a path to a list, unless the path is empty or listed, or the list is full.
func appendPath(list []string, path string) []string {
	if path == "" || len(path) > maxPathBytes || len(list) >= maxPaths || fsutil.ContainsPath(list, path) {
		return list
	}
	return append(list, path)
}

func (r *serverReader) readFile(path string) ([]byte, error) {
	if r.readBytes >= maxReadBytes {
		return nil, errors.New("the configuration files are too large")
	}
	content, err := r.Files.ReadFile(path, maxFileBytes+1)
	r.readBytes += len(content)
	if len(content) > maxFileBytes {
		return nil, errors.New(filepath.Base(path) + " is larger than 1 MiB")
	}
	return content, err
}

// isTrue evaluates a boolean attribute.
func (r *serverReader) isTrue(value string, byDefault bool) bool {
	if value == "" {
		return byDefault
	}
	return strings.EqualFold(ExpandProperties(value, r.Properties.All), "true")
}

// resolve returns the path that an attribute names, or "" if it is unknown. A relative path starts at dir.
func (r *serverReader) resolve(dir, value string) string {
	return literalPath(dir, ExpandProperties(value, r.Properties.Public))
}

// literalPath makes a path absolute. It returns "" for a URL that names no file, and for a path with a variable.
func literalPath(dir, name string) string {
	name = strings.TrimPrefix(name, "file:")
	if rest := strings.TrimLeft(name, "/"); isOnLocalDrive(rest) { // As in file:///D:/apps.
		name = rest
	}
	if name == "" || len(name) > maxPathBytes || strings.ContainsAny(name[len(filepath.VolumeName(name)):], ":$`") {
		return ""
	}
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}

func (r *serverReader) addTLSFiles(a tlsAttributes) {
	for _, value := range []string{a.Key, a.Keystore, a.Certificate, a.Chain, a.Truststore, a.Authorities,
		a.OldKey, a.OldKeystore, a.OldCertificate, a.OldChain} {
		// A start script may set a property that has a default, and a wrong guess would make the member not ready.
		if value != "NONE" && !strings.Contains(value, ":-") {
			r.tlsFiles = appendPath(r.tlsFiles, r.resolve(r.base, value))
		}
	}
	r.certificates = appendPath(r.certificates, r.resolve(r.base, cmp.Or(a.Certificate, a.OldCertificate)))

	for _, child := range slices.Concat(a.HostConfigs, a.Certificates) {
		r.addTLSFiles(child)
	}
}
