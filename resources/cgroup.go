package resources

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/schema"
)

var cgroupKey = schema.Key{Name: "cgroup", Type: schema.NonEmptyString, Example: `"idm.slice"`,
	Doc: "For a unit that runs Docker or Podman: the systemd slice that the unit passes to `--cgroup-parent`. " +
		"The cluster freezes and kills all containers in this slice together with the unit."}

// slicePattern matches a top-level slice. A hyphen would nest it in another slice (systemd.slice(5)), so the cgroups of
// two resources could overlap.
var slicePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]{0,99}\.slice$`)

// sharedSlices contain the processes of other programs: those of systemd.special(7), had itself, and the usual defaults
// of container runtimes.
var sharedSlices = []string{"system", "user", "machine", "capsule", "had", "docker", "kubepods"}

// controllerNames are prefixes of the kernel's files in a cgroup. systemd would rename the directory of such a slice.
var controllerNames = []string{"cgroup", "cpu", "cpuacct", "cpuset", "io", "blkio", "memory", "devices", "pids"}

// CheckCgroup returns why a value of the key cgroup is not allowed, or "" if it is.
func CheckCgroup(cgroup string) (reason string) {
	name := strings.TrimSuffix(strings.Trim(cgroup, "/"), ".slice")
	switch {
	case cgroup == "":
		return "is empty"
	case name == "" || name == "-":
		return "is the root cgroup, so had would kill every process of the node"
	case slices.Contains(sharedSlices, name):
		return "is shared with other programs, which had would kill together with the container"
	case !slicePattern.MatchString(cgroup):
		return "is not the name of a top-level slice, which starts with a letter, has only letters, digits and " +
			"underscores, and ends in .slice"
	case slices.Contains(controllerNames, name):
		return "has the name of a cgroup controller"
	}
	return ""
}

// SuggestCgroup returns a valid value of the key cgroup for a unit.
func SuggestCgroup(unit string) string {
	name := strings.NewReplacer("-", "_", "@", "_", ".", "_").Replace(strings.TrimSuffix(unit, ".service"))
	if CheckCgroup(name+".slice") != "" {
		return "app.slice"
	}
	return name + ".slice"
}

// parseCgroup reads the key cgroup of a resource that runs the given unit.
func parseCgroup(t *schema.Table, unit string) string {
	cgroup := t.Str("cgroup", "")
	if t.Value("cgroup") != cgroup { // The key is missing, or Str has recorded an error.
		return ""
	}
	if reason := CheckCgroup(cgroup); reason != "" {
		hint := fmt.Sprintf("use a slice for this resource only: set cgroup = %q, and start the container with "+
			"--cgroup-parent=%[1]s", SuggestCgroup(unit))
		t.Errorf("cgroup", hint, "%s %s", schema.FormatValue(cgroup), reason)
		return ""
	}
	if unit != "" && !strings.HasSuffix(unit, ".service") {
		t.Errorf("cgroup", "set unit to the service that starts the container", "unit %s is not a service", unit)
	}
	return cgroup
}
