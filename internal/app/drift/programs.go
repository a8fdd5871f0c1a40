package drift

import (
	"maps"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A patch night passes through different versions of Java and Tomcat, so such a difference only causes a warning. This file finds
// the one difference that is sure to break the service, and notes the versions with which the service has run.

// withOldJava returns the differences of versions with NeedsJava. It can block on a hung file system.
func (r *reading) withOldJava(versions []Difference) []Difference {
	versions = slices.Clone(versions)
	for _, in := range r.installations {
		i := slices.IndexFunc(versions, func(d Difference) bool { return d.File == in.JavaVersionName() })
		if i < 0 || !versions[i].HasOlderJava() {
			continue
		}
		if needed := in.FindRequiredJava(); needed > java.MajorVersion(versions[i].NodeValue) {
			versions[i].NeedsJava, versions[i].resource = needed, in.Resource
		}
	}
	return versions
}

// HasOlderJava reports whether Node has an older major version of Java than Owner.
func (d Difference) HasOlderJava() bool {
	major := java.MajorVersion(d.NodeValue)
	return d.Kind == Version && installation.IsJava(d.File) && 0 < major && major < java.MajorVersion(d.OwnerValue)
}

// findOldJava returns the obstacle for the first difference with NeedsJava, or the zero value.
func findOldJava(all []Difference) cluster.Obstacle {
	for _, d := range all {
		if d.NeedsJava > 0 {
			return cluster.Obstacle{Resource: d.resource, Why: catalog.New(catalog.CheckJavaTooOld, "needed", d.NeedsJava, "version", d.NodeValue)}
		}
	}
	return cluster.Obstacle{}
}

// CheckJava returns why the Java of this standby cannot run its application, or the zero value. It does not block.
func (det *Detector) CheckJava(group string) cluster.Obstacle {
	det.mu.Lock()
	defer det.mu.Unlock()
	if g := det.groups[group]; g != nil {
		return g.results[g.owner].oldJava
	}
	return cluster.Obstacle{}
}

// A workingRun describes the latest process of a service that has worked.
type workingRun struct {
	PID      int               `json:"pid"`
	Versions map[string]string `json:"versions,omitempty"` // as installed when the process was first seen to work
}

// noteVersions records the versions of the running services if they work. It returns the programs, such as "Java", that have
// another version than in the latest such run.
func (h *history) noteVersions(local *reading) (updated []string) {
	for _, in := range local.installations {
		pid := local.processes[in.Resource].PID
		if pid != 0 && pid != h.Runs[in.Resource].PID && h.Observed.service == cluster.ServiceWorks {
			if h.Runs == nil {
				h.Runs = map[string]workingRun{}
			}
			h.Runs[in.Resource], h.isDirty = workingRun{PID: pid, Versions: maps.Clone(in.Versions)}, true
		}

		for name, version := range h.Runs[in.Resource].Versions { // order-free: sorted below
			if current := in.Versions[name]; version != "" && current != "" && current != version {
				program, _, _ := strings.Cut(name, " ")
				updated = append(updated, program)
			}
		}
	}
	slices.Sort(updated)
	return slices.Compact(updated)
}
