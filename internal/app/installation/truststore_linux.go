package installation

import (
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// addTrustStore sets TrustStore, unless the Java of a command is unknown or an option gives it another store.
func (in *Installation) addTrustStore(command []string) {
	if in.Java == "" {
		return
	}

	// An option often names Java's own store. Another store is one of NamedFiles, unless it has the same name.
	const trustStoreOption = "javax.net.ssl.trustStore"
	var named string
	if values := listOptions(command, in.Env, tomcatOptionVariables)[option{name: trustStoreOption}]; len(values) > 0 {
		named = values[len(values)-1]
	}
	isOfJava := strings.HasSuffix(named, "/lib/security/cacerts") || strings.HasPrefix(named, "/etc/") && strings.HasSuffix(named, "/java/cacerts")
	if named != "" && !isOfJava {
		if filepath.Base(named) == "cacerts" && !fsutil.IsBeneath(named, filepath.Join(in.Base, "conf")) {
			subject, _ := describeUnresolved(trustStoreOption)
			if IsLiteralPath(literalPath("/", named)) {
				subject = describeValue(named)
			}
			in.omit(subject, "a copy of cacerts is compared only under another name")
		}
		return
	}

	// The remedy makes root run keytool, and trust a certificate on another member. The service must choose neither.
	home := filepath.Dir(filepath.Dir(in.Java))
	path, keytool := findTrustStore(home), filepath.Join(home, "bin", "keytool")
	if !servicefs.IsRootsAlone(path) || !servicefs.IsRootsAlone(keytool) {
		in.omit(path, "an account other than root can change this Java, so its imported certificates are not trusted")
		return
	}
	in.TrustStore = TrustStore{Path: fsutil.EvalLinks(path), Keytool: keytool}
}

// findTrustStore returns the store of the Java in a directory. If that Java has lost its store, the path does not exist.
func findTrustStore(home string) string {
	dir := filepath.Join(home, "jre", "lib", "security") // The JDK of Java 8 has its libraries in jre.
	if _, err := os.Stat(dir); err != nil {
		dir = filepath.Join(home, "lib", "security")
	}
	if preferred := filepath.Join(dir, "jssecacerts"); isRegularFile(servicefs.FS{}, preferred) {
		return preferred
	}
	return filepath.Join(dir, "cacerts")
}
