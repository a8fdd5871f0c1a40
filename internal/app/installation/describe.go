package installation

import (
	"archive/zip"
	"cmp"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/java"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// mayName reports whether the files in namedBy may make a path part of the installation.
//
// A unit that starts as root may switch to a user who can edit its configuration. No user's permissions limit Files then,
// so such an edit must not select one of root's files.
func (in Installation) mayName(path string, namedBy ...string) bool {
	//safeguard:path-named-by-service
	if in.Files.CheckInclude(path) == nil {
		return true
	}
	return areRootsAlone(slices.Concat(in.Origins, namedBy))
}

func areRootsAlone(files []string) bool {
	return !slices.ContainsFunc(files, func(file string) bool { return !servicefs.IsRootsAlone(file) })
}

// isSingleLocalPath is isOnLocalDrive without wildcards, with which the service could make SYSTEM search a whole drive.
func isSingleLocalPath(path string) bool { return isOnLocalDrive(path) && !servicefs.IsPattern(path) }

// MayShowValues reports whether viewers may see the keys and values of a compared file.
//
// On Windows, the service can declare any directory to be unpacked from a WAR file of its own, whose entries then select
// any file. Outside Tomcat's directories, only the code and the settings of an application are therefore shown.
func (in Installation) MayShowValues(path string) bool {
	if !isOnLocalDrive(path) || fsutil.IsBeneath(path, in.Base) || fsutil.IsBeneath(path, in.Home) {
		return true
	}
	return !slices.ContainsFunc(in.Applications, func(app Application) bool {
		rest, err := filepath.Rel(app.Unpacked, path)
		return err == nil && filepath.IsLocal(rest) && !IsProgramFile(rest)
	})
}

// mayNameFile reports whether Tomcat's configuration may make a file part of the installation.
func (in Installation) mayNameFile(path string) bool {
	isHarmless := isSingleLocalPath(filepath.Dir(path)) && filetype.Of(path).Is(filetype.Opaque)
	return isHarmless || in.mayName(path, in.ConfigSources...)
}

// addPath makes a path one of the compared Paths, unless it exists only while the service runs.
func (in *Installation) addPath(path string) {
	switch {
	case resources.IsCreatedAtStart(path), fsutil.ContainsPath(in.Paths, path):
	case len(path) > maxPathBytes:
		in.omit("a file of "+in.Resource, "the path is too long")
	case len(in.Paths) >= maxPaths:
		in.omitExcess(maxPaths, "paths")
	default:
		in.Paths = append(in.Paths, path)
	}
}

func (in *Installation) addTLSFile(path string) {
	in.TLSFiles = appendPath(in.TLSFiles, path)
	in.addPath(path)
}

// versionPattern limits what a file of the service can put into a report.
var versionPattern = regexp.MustCompile(`^\d[\w.+-]{0,30}`)

// addServer adds what Tomcat's configuration names, as far as it is allowed to. See "Trust" in DESIGN.md.
func (in *Installation) addServer(server Server, err error) {
	if err != nil { // Tomcat may understand a file that this parser does not.
		in.omit(filepath.Join(in.Base, "webapps"), filepath.Base(in.ConfigFile)+" is damaged or unreadable on a member")
	}
	in.ConfigSources = append(in.ConfigSources, server.sources...)
	in.certificates = server.certificates
	for _, subject := range slices.Sorted(maps.Keys(server.omitted)) {
		in.omit(subject, server.omitted[subject])
	}

	for _, apps := range server.AppBases {
		if isSingleLocalPath(apps.Dir) || in.mayName(apps.Dir, in.ConfigSources...) {
			in.AppBases = append(in.AppBases, apps)
			in.addPath(filepath.Join(apps.Dir, "*.war"))
		} else {
			in.omit(filepath.Join(apps.Dir, "*.war"), whyUntrusted)
		}
	}

	for _, app := range server.Applications {
		namedBy := append(slices.Clone(in.ConfigSources), cmp.Or(app.DeclaredIn, in.ConfigFile))
		isAllowed := isSingleLocalPath(app.Source) || in.mayName(app.Source, namedBy...)
		if !slices.Contains(in.AppBases, app.AppBase) {
			continue
		}
		if !isAllowed {
			in.omit(filesNamedIn(cmp.Or(app.DeclaredIn, in.ConfigFile)), whyUntrusted)
			continue
		}
		in.Applications = append(in.Applications, app)
		if app.Form == FormWAR && !fsutil.IsSamePath(filepath.Dir(app.Source), app.AppBase.Dir) {
			in.addPath(app.Source)
		}
	}

	for _, path := range server.tlsFiles {
		if in.mayNameFile(path) {
			in.addTLSFile(path)
		} else {
			in.omit(filesNamedIn(in.ConfigFile), whyUntrusted)
		}
	}
	isConfigRoots := len(server.possibleKeys) > 0 && areRootsAlone(slices.Concat(in.Origins, in.ConfigSources))
	for _, path := range server.possibleKeys {
		in.addNamedFile(path, NamedFile{IsNamedByRoot: isConfigRoots, IsSetting: true, IsKey: true, isReadAtStart: true})
	}

	// These files are normally in conf and lib, which are listed already.
	others := slices.Concat(server.sources, server.libraries)
	for _, apps := range in.AppBases {
		others = append(others, filepath.Join(apps.DescriptorDir, "*.xml"))
	}
	for _, path := range others {
		isListed := slices.ContainsFunc(in.Paths, func(dir string) bool {
			return strings.HasPrefix(fsutil.FoldPath(path), fsutil.FoldPath(dir+"/"))
		})
		switch {
		case isListed:
		case in.mayNameFile(path):
			in.addPath(path)
		default:
			in.omit(filesNamedIn(in.ConfigFile), whyUntrusted)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(server.otherFiles)) {
		in.omitUnlessCompared(path, server.otherFiles[path])
	}
}

// addVersions records the versions of Tomcat and of its Java.
func (in *Installation) addVersions(javaVersion string) {
	in.Versions = map[string]string{
		javaOf + in.Resource:   versionPattern.FindString(javaVersion),
		tomcatOf + in.Resource: versionPattern.FindString(readTomcatVersion(in.Files, in.Home)),
	}
}

// IsOtherMajorTomcat reports whether two values of the entry name in [Installation.Versions] are different major versions of Tomcat.
func IsOtherMajorTomcat(name, a, b string) bool {
	majorA, _, _ := strings.Cut(a, ".")
	majorB, _, _ := strings.Cut(b, ".")
	return strings.HasPrefix(name, tomcatOf) && majorA != majorB
}

// readJavaRelease returns the version in the file "release" of a Java, or "".
func readJavaRelease(files servicefs.FS, release string) string {
	properties, _ := java.Properties([]byte(resources.ReadScript(files, release)))
	return strings.Trim(maps.Collect(properties)["JAVA_VERSION"], `"`)
}

// readTomcatVersion returns the version in the catalina.jar of a CATALINA_HOME, or "".
func readTomcatVersion(files servicefs.FS, home string) string {
	archive, file, err := OpenArchive(files, filepath.Join(home, "lib", "catalina.jar"))
	if err != nil {
		return ""
	}
	defer file.Close()
	properties, _ := java.Properties(readEntry(archive, "org/apache/catalina/util/ServerInfo.properties"))
	return maps.Collect(properties)["server.number"]
}

// tomcatJar matches the libraries of Tomcat 8.5 to 11, also under the names that Red Hat gives them.
var tomcatJar = regexp.MustCompile(`^(catalina(-(ant|ha|ssi|storeconfig|tribes))?|jasper(-el|-jdt)?|ecj(-[\d.]+)?` +
	`|(tomcat-)?(annotations|el|jaspic|jsp|servlet|websocket|websocket-client)(-[\d.]+)?-api|jakartaee-migration.*` +
	`|tomcat-(api|coyote|coyote-ffm|dbcp|i18n-[\w-]+|jdbc|jni|juli|util|util-scan|websocket))\.jar$`)

func (in Installation) isTomcatJar(path string) bool {
	isInLib := fsutil.IsSamePath(filepath.Dir(path), filepath.Join(in.Home, "lib"))
	return in.Kind == Tomcat && isInLib && tomcatJar.MatchString(filepath.Base(path))
}

// isFromUpstreamArchive relies on the fact that all files of a release have its build time, which tar and unzip restore.
func (in Installation) isFromUpstreamArchive(info fs.FileInfo) bool {
	jar := filepath.Join(in.Home, "lib", "catalina.jar")
	jarInfo, err := in.Files.Stat(jar)
	if err != nil || !jarInfo.ModTime().Equal(info.ModTime()) || info.ModTime().Nanosecond() != 0 {
		return false
	}

	// A tool may have given all files another common time. The entries of the jar have the build time, without a time zone.
	archive, file, err := OpenArchive(in.Files, jar)
	if err != nil {
		return false
	}
	defer file.Close()
	first := slices.IndexFunc(archive.File, func(f *zip.File) bool { return !strings.HasSuffix(f.Name, "/") })
	return first >= 0 && archive.File[first].Modified.Sub(info.ModTime()).Abs() < 24*time.Hour
}
