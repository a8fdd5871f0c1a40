package containment

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/base/proc"
)

// portPublishers are the programs that hold the published ports of containers on the host. They only forward
// connections, so they need not be killed.
var portPublishers = []string{"docker-proxy", "dockerd", "conmon"}

// contains reports whether a process is in the cgroup of the unit or in that of its containers.
func (f *finder) contains(cgroup string, p proc.ID) bool {
	return isInside(p, cgroup) || isInside(p, f.service.Spec.Cgroup)
}

// publishesContainerPort reports whether a listener may forward connections to a container in the service's cgroup.
func (f *finder) publishesContainerPort(p proc.ID) bool {
	if c, _ := proc.Slice(f.service.Spec.Cgroup).Contents(); len(c.Containers) == 0 {
		return false
	}
	st, err := proc.ReadStat(p.PID)
	return err == nil && slices.Contains(portPublishers, st.Name)
}

// findStrayContainer checks a start that has put no container into the service's cgroup. It reports the containers that
// were created elsewhere during that start. They are unproven, because something else may have created them.
func (f *finder) findStrayContainer(began, ended time.Time) (found *escape) {
	if f.service.Spec.Cgroup == "" || began.IsZero() {
		return nil
	}
	ended = slices.MinFunc([]time.Time{ended, began.Add(f.service.Spec.PendingTimeout)}, time.Time.Compare)
	for _, members := range proc.Containers() {
		first := members[0]
		cameWithStart := !first.StartTime().Before(began.Add(-clockTick)) && !first.StartTime().After(ended)
		if !cameWithStart || isInside(first, f.service.Spec.Cgroup) || f.isNeighbor(first) {
			continue
		}
		if o, ok := newOutsider(first, "in a container that was started with the unit"); ok {
			found = cmp.Or(found, &escape{revealedBy: o})
			found.unproven = append(found.unproven, members...)
		}
	}
	return found
}
