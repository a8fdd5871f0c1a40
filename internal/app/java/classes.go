package java

import (
	"archive/zip"
	"encoding/binary"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// MaxInspectedClasses limits the classes that are read for one application. One build compiles them all for the same Java.
const MaxInspectedClasses = 200

var majorVersion = regexp.MustCompile(`^(?:1\.)?(\d{1,3})\b`)

// MajorVersion returns 17 for "17.0.9" and 8 for "1.8.0_392", or 0 if the version is unknown.
func MajorVersion(version string) int {
	match := majorVersion.FindStringSubmatch(version)
	if match == nil {
		return 0
	}
	major, _ := strconv.Atoi(match[1])
	return major
}

// ReadClassVersion returns the oldest major version of Java that can load a class file, or 0 for other content. See section 4.1
// of the Java Virtual Machine Specification.
func ReadClassVersion(class io.Reader) int {
	const magic, offsetOfMajor = 0xCAFEBABE, 44
	var header struct {
		Magic        uint32
		Minor, Major uint16
	}
	if binary.Read(class, binary.BigEndian, &header) != nil || header.Magic != magic {
		return 0
	}
	return max(0, int(header.Major)-offsetOfMajor)
}

var ownClass = regexp.MustCompile(`(^|/)(WEB|BOOT)-INF/classes/.*\.class$`)

// IsOwnClass reports whether a path with slashes names a class that an application is sure to need. A library may have classes
// for a newer Java that it never loads, and so may a multi-release build.
func IsOwnClass(path string) bool {
	return ownClass.MatchString(path) && !strings.Contains(path, "/META-INF/versions/") && !strings.HasSuffix(path, "/module-info.class")
}

// ReadArchiveVersion returns the major version of Java that the own classes of a WAR file or a Spring Boot jar need, or 0.
func ReadArchiveVersion(archive *zip.Reader) (major int) {
	inspected := 0
	for _, entry := range archive.File {
		if !IsOwnClass(entry.Name) {
			continue
		}
		if class, err := entry.Open(); err == nil {
			major = max(major, ReadClassVersion(class))
			class.Close()
		}
		if inspected++; inspected == MaxInspectedClasses {
			break
		}
	}
	return major
}
