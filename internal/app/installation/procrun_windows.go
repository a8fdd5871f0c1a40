package installation

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/windows/registry"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// ProcrunKey returns the key beneath HKEY_LOCAL_MACHINE, in the 32-bit view, that has the settings of a Tomcat service.
func ProcrunKey(service string) string {
	return `SOFTWARE\Apache Software Foundation\Procrun 2.0\` + service + `\Parameters`
}

// Procrun holds the settings of Tomcat's service wrapper, which only administrators can change.
// See https://commons.apache.org/proper/commons-daemon/procrun.html.
type Procrun struct {
	JVM JVM // Its Env is nil, because the service also inherits variables.

	variables []string // NAME=VALUE
	memory    []string // NAME=VALUE
	library   string   // The path of jvm.dll, or "auto".
	javaHome  string
	changedAt time.Time
}

// ReadProcrun returns the settings of a service. They are zero if the service does not use procrun.
func ReadProcrun(service string) (p Procrun, _ error) {
	visit := func(subkey string, read func(registry.Key)) error {
		key, err := registry.OpenKey(registry.LOCAL_MACHINE, ProcrunKey(service)+subkey, registry.QUERY_VALUE|registry.WOW64_32KEY)
		if errors.Is(err, registry.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading the settings of service %s: %w", service, err)
		}
		defer key.Close()

		read(key)
		if info, err := key.Stat(); err == nil && info.ModTime().After(p.changedAt) {
			p.changedAt = info.ModTime()
		}
		return nil
	}

	// Every value is optional.
	rootErr := visit("", func(key registry.Key) { p.variables, _, _ = key.GetStringsValue("Environment") })
	javaErr := visit(`\Java`, func(key registry.Key) {
		p.JVM.Options, _, _ = key.GetStringsValue("Options")
		p.library, _, _ = key.GetStringValue("Jvm")
		p.javaHome, _, _ = key.GetStringValue("JavaHome")
		for _, name := range []string{"JvmMs", "JvmMx", "JvmSs"} {
			if size, _, _ := key.GetIntegerValue(name); size != 0 {
				p.memory = append(p.memory, name+"="+strconv.FormatUint(size, 10))
			}
		}
	})
	startErr := visit(`\Start`, func(key registry.Key) {
		arguments, _, _ := key.GetStringsValue("Params")
		p.JVM.Options = append(p.JVM.Options, arguments...)
		p.JVM.Dir, _, _ = key.GetStringValue("WorkingPath")
	})
	return p, cmp.Or(rootErr, javaErr, startErr)
}

// DescribeService returns the installation of a Windows service. The result is zero unless the service is a Tomcat with a
// known directory.
func DescribeService(service string, spec resources.Spec) (Installation, error) {
	p, err := ReadProcrun(service)
	base := cmp.Or(p.JVM.CatalinaBase(), spec.CatalinaBase)
	if err != nil || !filepath.IsAbs(base) {
		return Installation{}, err
	}

	in := Installation{Resource: spec.Name, Kind: Tomcat, Base: filepath.Clean(base), Env: map[string]string{}}
	in.Home = cmp.Or(literalPath(in.Base, p.JVM.properties()[homeProperty]), in.Base)
	for _, variable := range p.variables {
		name, value, _ := strings.Cut(variable, "=")
		in.Env[name] = value
	}
	if len(p.JVM.Options) > 0 {
		key := `HKLM\` + strings.Replace(ProcrunKey(service), `\`, `\WOW6432Node\`, 1) // As the Registry Editor shows it.
		in.Registry = RegistrySettings{Key: key, Values: p.listValues(in), ChangedAt: p.changedAt}
	}

	// A service does not run setenv.bat.
	in.addPath(filepath.Join(in.Base, "conf"))
	in.addPath(filepath.Join(in.Home, "lib"))
	in.addPath(filepath.Join(in.Base, "lib"))
	mainDirs := slices.Clone(in.Paths)

	options := append(slices.Clone(p.JVM.Options), "-Dcatalina.base="+in.Base, "-Dcatalina.home="+in.Home)
	reader := newServerReader(JVM{Options: options, Env: in.Env})
	in.Files, in.ConfigFile = reader.Files, reader.path(reader.serverXMLName())
	in.addServer(reader.read())
	for path := range in.NamedFiles { // order-free: fills a map
		if !fsutil.IsBeneath(path, filepath.Join(in.Base, "conf")) {
			in.omit(path, "Tomcat may use another path")
		}
	}
	in.NamedFiles = nil
	in.addVersions(p.readJavaVersion())

	// The boundary grows only now, so that an appBase such as C:\ does not make addServer accept every file.
	for _, path := range in.Paths {
		reader.admit(filepath.Dir(path))
	}
	in.Files = reader.Files

	for _, apps := range in.AppBases {
		mainDirs = append(mainDirs, apps.Dir)
	}
	for _, dir := range mainDirs {
		if _, err := in.Files.Stat(dir); servicefs.IsDenied(err) {
			in.omit(dir, "a junction or link, or SYSTEM may not read it")
		}
	}
	return in, nil
}

// listValues returns the settings that must be equal on all members.
func (p Procrun) listValues(in Installation) map[string]string {
	// Words such as "exit" and "abort" depend on the version of the installer.
	options := slices.DeleteFunc(slices.Clone(p.JVM.Options), func(option string) bool { return !strings.HasPrefix(option, "-") })

	quote := func(dir string) string {
		return strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(dir, "")), `\\`, `[\\/]`)
	}
	ownDirs := regexp.MustCompile(`(?i)(` + quote(in.Base) + `|` + quote(in.Home) + `)[\\/]*`)
	ownDirs.Longest()

	values := map[string]string{}
	for _, setting := range slices.Concat(options, p.memory, p.variables) {
		setting = ownDirs.ReplaceAllLiteralString(strings.TrimSpace(setting), `$CATALINA_BASE\`)
		name, value, _ := strings.Cut(strings.TrimPrefix(setting, "-D"), "=")
		if file, isLog := strings.CutPrefix(setting, "-Xloggc:"); isLog { // Only a value may contain the name of its node.
			name, value = "-Xloggc", file
		}
		values[name] = strings.TrimSpace(values[name] + " " + value) // An option such as --add-opens can be repeated.
	}
	return values
}

// readJavaVersion returns the version of the service's Java, or "" if procrun searches for Java at each start.
func (p Procrun) readJavaVersion() string {
	home := p.javaHome
	if filepath.IsAbs(p.library) {
		home = filepath.Join(p.library, `..\..\..`) // The library is bin\server\jvm.dll.
	}
	if !isOnLocalDrive(home) {
		return ""
	}
	read := func(release string) string {
		return readJavaRelease(servicefs.FS{}, filepath.Join(home, release))
	}
	return cmp.Or(read("release"), read(`..\release`)) // Java 8 has its library beneath jre.
}
