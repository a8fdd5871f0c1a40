package tomcatlint

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/java"
	"hacluster/internal/secret"
)

const (
	baseProperty = "catalina.base"
	homeProperty = "catalina.home"

	// sourceProperty lists the classes that resolve ${NAME} in server.xml. The first class that knows a name wins, and
	// the system properties come last unless they are listed.
	sourceProperty    = "org.apache.tomcat.util.digester.PROPERTY_SOURCE"
	systemSource      = "org.apache.tomcat.util.digester.SystemPropertySource"
	environmentSource = "org.apache.tomcat.util.digester.EnvironmentPropertySource"
	// oldEnvironmentSource is the name of environmentSource in early releases of Tomcat 8.5 and 9.
	oldEnvironmentSource = "org.apache.tomcat.util.digester.Digester$EnvironmentPropertySource"
)

// systemProperties returns the -Dname=value options of a JVM.
func systemProperties(options []string) map[string]string {
	all := map[string]string{}
	for _, o := range options {
		if name, value, ok := strings.Cut(o, "="); ok && strings.HasPrefix(name, "-D") {
			all[name[2:]] = value
		}
	}
	return all
}

// jvmProperties returns the system properties from the command line and from the variables that the JVM reads itself.
func (p process) jvmProperties() map[string]string {
	fromVariable := func(name string) []string { return strings.Fields(p.environment[name]) }
	return systemProperties(slices.Concat(fromVariable("JAVA_TOOL_OPTIONS"), fromVariable("JDK_JAVA_OPTIONS"), p.options,
		fromVariable("_JAVA_OPTIONS")))
}

// base returns CATALINA_BASE, or "" if the process is not a Tomcat.
func (p process) base() string {
	properties := p.jvmProperties()
	base := properties[baseProperty]
	if base == "" {
		base = properties[homeProperty]
	}
	if base != "" && p.dir != "" && !filepath.IsAbs(base) {
		return filepath.Join(p.dir, base)
	}
	return base
}

// properties holds the values for ${NAME} in server.xml.
type properties struct {
	all map[string]string
	// public lacks the sensitive properties. Viewers see the findings, so only public is used for strings that are
	// reported.
	public     map[string]string
	incomplete bool // Tomcat also uses a source that cannot be read, such as a password vault.
}

// readProperties collects the properties from the same sources as Tomcat.
func (p process) readProperties() properties {
	system := p.jvmProperties()
	system[baseProperty] = p.base()
	if text, err := p.readFile(p.path("conf/catalina.properties")); err == nil {
		maps.Insert(system, java.Properties(string(text)))
	}
	out := properties{all: maps.Clone(system)}
	for _, class := range slices.Backward(strings.Split(system[sourceProperty], ",")) {
		switch strings.TrimSpace(class) {
		case "":
		case systemSource:
			maps.Copy(out.all, system)
		case environmentSource, oldEnvironmentSource:
			maps.Copy(out.all, p.environment)
			out.incomplete = out.incomplete || p.environment == nil
		default:
			out.incomplete = true
		}
	}
	out.public = maps.Clone(out.all)
	maps.DeleteFunc(out.public, func(name, _ string) bool { return secret.IsSensitiveName(name) })
	return out
}

// hasReference reports whether expandProperties has left a reference in text.
func hasReference(text string) bool { return strings.Contains(text, "${") }
