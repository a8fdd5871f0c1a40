package installation

import (
	"cmp"
	"errors"
	"path/filepath"
	"regexp"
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

// Server is the configuration of a Tomcat. It lacks the paths that depend on unknown properties.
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
	possibleKeys []string          // Tomcat may not use these files, so a missing one is no fault.
	omitted      map[string]string // See Installation.Omitted.
	otherFiles   map[string]string // Like omitted, but another rule may select these paths.
}

// The service may control its configuration, so the amount that is inspected is limited.
const (
	maxHosts         = 1_000
	maxApps          = 2_000   // For all hosts together.
	maxListedEntries = 200_000 // In all appBases and directories of descriptors.
	maxArchives      = 32      // WAR files that are opened because they are not unpacked.
	maxPaths         = 4_000   // For each kind of path that a configuration can name.
	maxPathBytes     = 1024
	maxNameBytes     = 255 // For an engine, a host, an application, and a reported entry of an archive.
	maxFileBytes     = 1 << 20
	maxReadBytes     = 32 << 20 // For all configuration files together.
)

// serverReader holds the state of one call of ReadServer.
type serverReader struct {
	JVM
	Server
	base           string
	dirs           []string // The boundary of Files.
	openedArchives int
	readBytes      int
	deployments    int
	listedEntries  int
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
		if entry = strings.Trim(entry, `" `); strings.HasSuffix(r.expand(entry, r.Properties.Public), ".jar") {
			r.libraries = appendPath(r.libraries, r.resolveCompared(r.base, "common.loader or shared.loader", entry))
		}
	}

	for _, service := range r.Services {
		for _, c := range service.Connectors {
			r.addConnector(c)
		}
		for _, host := range service.Engine.Hosts {
			host.Cluster = cmp.Or(host.Cluster, service.Engine.Cluster)
			r.HasCluster = r.HasCluster || host.Cluster != nil
			r.addHost(service.Engine, host)
		}
	}
	if r.readBytes >= maxReadBytes || r.listedEntries >= maxListedEntries {
		r.omit(filesNamedIn("the rest of Tomcat's configuration"), whyConfigTooLarge)
	}
	return r.Server, nil
}

func (r *serverReader) omit(subject, why string) { r.omitted = withOmission(r.omitted, subject, why) }

// addOtherFile notes the file or directory of an attribute that selects nothing for the comparison.
func (r *serverReader) addOtherFile(attribute, value, why string) {
	if path := r.resolveCompared(r.base, attribute, value); path != "" {
		r.otherFiles = withOmission(r.otherFiles, path, why)
	}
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

// expand is ExpandProperties, but counts the result as read, because a short reference can stand for a long value.
func (r *serverReader) expand(value string, properties map[string]string) string {
	const weight = 8 // An expansion takes longer than reading.
	if r.readBytes >= maxReadBytes {
		return value
	}
	expanded := ExpandProperties(value, properties)
	r.readBytes += weight * max(0, len(expanded)-len(value))
	return expanded
}

// isTrue evaluates a boolean attribute.
func (r *serverReader) isTrue(value string, byDefault bool) bool {
	if value == "" {
		return byDefault
	}
	return strings.EqualFold(r.expand(value, r.Properties.All), "true")
}

// resolve returns the path that an attribute names, or "" if it is unknown. A relative path starts at dir.
func (r *serverReader) resolve(dir, value string) string {
	return literalPath(dir, r.expand(value, r.Properties.Public))
}

// urlPattern matches a location that is not in the file system, such as "classpath:keys.p12". A scheme is longer than a drive.
var urlPattern = regexp.MustCompile(`^(?:[a-eg-z][a-z\d+.-]+|ftp):`)

// resolveCompared is resolve for an attribute that names a compared file. It records an unknown path as omitted.
func (r *serverReader) resolveCompared(dir, attribute, value string) string {
	path := r.resolve(dir, value)
	if path == "" && value != "" && !urlPattern.MatchString(r.expand(value, r.Properties.Public)) {
		r.omit(describeUnresolved(attribute))
	}
	return path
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

// addConnector adds the keys and certificates of a connector that has TLS, or may have it.
func (r *serverReader) addConnector(c ConnectorElement) {
	isCertain := r.isTrue(c.TLS, false)
	if !isCertain && !HasReference(r.expand(c.TLS, r.Properties.All)) {
		return
	}
	if hasKey := r.addTLSFiles(c.tlsAttributes, isCertain); !hasKey {
		r.possibleKeys = appendPath(r.possibleKeys, r.resolve(r.base, "${user.home}/.keystore")) // That is Tomcat's default.
	}
}

// addTLSFiles adds the files of an element and of its children, and reports whether any of them names a key.
func (r *serverReader) addTLSFiles(a tlsAttributes, isCertain bool) (hasKey bool) {
	for _, attribute := range []struct{ name, value string }{
		{"certificateKeyFile", a.Key}, {"certificateKeystoreFile", a.Keystore}, {"certificateFile", a.Certificate},
		{"certificateChainFile", a.Chain}, {"truststoreFile", a.Truststore}, {"caCertificateFile", a.Authorities},
		{"SSLCertificateKeyFile", a.OldKey}, {"keystoreFile", a.OldKeystore}, {"SSLCertificateFile", a.OldCertificate},
		{"SSLCertificateChainFile", a.OldChain},
	} {
		switch {
		case attribute.value == "NONE":

		// A start script may set a property that has a default, and a wrong guess would make the member not ready.
		case !isCertain, strings.Contains(attribute.value, ":-"):
			r.possibleKeys = appendPath(r.possibleKeys, r.resolveCompared(r.base, attribute.name, attribute.value))
		default:
			r.tlsFiles = appendPath(r.tlsFiles, r.resolveCompared(r.base, attribute.name, attribute.value))
		}
	}
	r.certificates = appendPath(r.certificates, r.resolve(r.base, cmp.Or(a.Certificate, a.OldCertificate)))

	r.addOtherFile("certificateKeyPasswordFile", a.KeyPassword, "it is the password file of a connector")
	r.addOtherFile("certificateKeystorePasswordFile", a.KeystorePassword, "it is the password file of a connector")
	r.addOtherFile("certificateRevocationListFile", cmp.Or(a.RevocationList, a.OldRevocationList), whyRevocationList)
	r.addOtherFile("certificateRevocationListPath", a.RevocationLists, whyRevocationList)

	hasKey = cmp.Or(a.Key, a.Keystore, a.Certificate, a.OldKey, a.OldKeystore, a.OldCertificate) != ""
	for _, child := range slices.Concat(a.HostConfigs, a.Certificates) {
		hasKey = r.addTLSFiles(child, isCertain) || hasKey
	}
	return hasKey
}
