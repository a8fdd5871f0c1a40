package installation

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/java"
	"hacluster/internal/base/secret"
)

const (
	propertiesFile = "conf/catalina.properties"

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

// properties returns the system properties from the command line and from the variables that the JVM reads itself.
func (j JVM) properties() map[string]string { return systemProperties(j.listAllOptions()) }

// listAllOptions returns the options in the order in which the JVM applies them.
func (j JVM) listAllOptions() []string {
	fromVariable := func(name string) []string { return strings.Fields(j.Env[name]) }
	return slices.Concat(fromVariable("JAVA_TOOL_OPTIONS"), fromVariable("JDK_JAVA_OPTIONS"), j.Options, fromVariable("_JAVA_OPTIONS"))
}

// CatalinaBase returns CATALINA_BASE, or "" if the process is not a Tomcat.
func (j JVM) CatalinaBase() string {
	properties := j.properties()
	base := properties[baseProperty]
	if base == "" {
		base = properties[homeProperty]
	}
	if base != "" && j.Dir != "" && !filepath.IsAbs(base) {
		return filepath.Join(j.Dir, base)
	}
	return base
}

// DefaultRoute returns the jvmRoute of an <Engine> without that attribute. Tomcat took it from a system property until
// version 10.0.
func (j JVM) DefaultRoute(properties Properties) string {
	route := properties.Public["jvmRoute"]
	if route == "" {
		return ""
	}
	var major, minor int
	version := readTomcatVersion(j.Files, cmp.Or(j.properties()[homeProperty], j.CatalinaBase()))
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // An unknown version counts as old.
	if major > 10 || major == 10 && minor > 0 {
		return ""
	}
	return route
}

// Properties holds the values for ${NAME} in server.xml.
type Properties struct {
	All map[string]string
	// Public lacks the sensitive properties. Viewers see the findings, so only Public is used for strings that are
	// reported.
	Public       map[string]string
	IsIncomplete bool // Tomcat also uses a source that cannot be read, such as a password vault.
}

// readProperties collects the properties from the same sources as Tomcat.
func (r *serverReader) readProperties() Properties {
	system := r.properties()
	system[baseProperty] = r.base
	content, _ := r.readFile(r.path(propertiesFile)) // The file is optional.
	inFile, err := java.Properties(content)
	maps.Insert(system, inFile)
	out := Properties{All: maps.Clone(system), IsIncomplete: err != nil}
	for _, class := range slices.Backward(strings.Split(system[sourceProperty], ",")) {
		switch strings.TrimSpace(class) {
		case "":
		case systemSource:
			maps.Copy(out.All, system)
		case environmentSource, oldEnvironmentSource:
			maps.Copy(out.All, r.Env)
			out.IsIncomplete = out.IsIncomplete || r.Env == nil
		default:
			out.IsIncomplete = true
		}
	}
	out.Public = maps.Clone(out.All)
	maps.DeleteFunc(out.Public, func(name, _ string) bool {
		return secret.IsSensitiveName(name) && !pathProperty.MatchString(name)
	})
	return out
}

// pathProperty matches the name of a property that says where a secret is, such as ssl.private.key.file.
var pathProperty = regexp.MustCompile(`(?i)[._-](file|path|dir)$`)

// HasReference reports whether ExpandProperties has left a reference in text.
func HasReference(text string) bool { return strings.Contains(text, "${") }

var propertyPattern = regexp.MustCompile(`\$\{([^}:]*)(?::-([^}]*))?\}`)

// ExpandProperties replaces ${NAME} and ${NAME:-DEFAULT} as Tomcat does, also within the inserted values. Their total size is
// limited, because the service controls both the text and the properties.
func ExpandProperties(text string, properties map[string]string) string {
	const maxRounds = 20 // As in Tomcat's IntrospectionUtils.
	budget, scanned := maxPathBytes, 0
	replace := func(reference string) string {
		m := propertyPattern.FindStringSubmatch(reference)
		value, isSet := properties[m[1]]
		switch {
		case isSet && len(value) <= budget:
			budget -= len(value)
			return value
		case !isSet && strings.Contains(reference, ":-"):
			return m[2]
		}
		return reference
	}

	for range maxRounds {
		expanded := propertyPattern.ReplaceAllStringFunc(text, replace)
		scanned += len(expanded)
		if expanded == text || scanned > 4*maxPathBytes {
			return expanded
		}
		text = expanded
	}
	return text
}

// IsReference reports whether text consists of one reference to a property.
func IsReference(text string) bool { return text != "" && propertyPattern.FindString(text) == text }
