package drift

// HasNewApplication reports whether this member has a file of a resource's applications with which the group has not yet
// worked on any member. The result is that of the latest reading, and each start or redeployment causes one.
func (det *Detector) HasNewApplication(group, resource string) bool {
	det.mu.Lock()
	defer det.mu.Unlock()
	g := det.groups[group]
	return g != nil && g.hasNewApplication[resource]
}

// findNewApplications returns the resources for HasNewApplication. It judges the contents in the reading, because the files of
// a running deployment are not recorded yet. remote may be nil.
func (h *history) findNewApplications(local *reading, remote *Inventory) map[string]bool {
	found := map[string]bool{}
	for key, file := range local.Files {
		r := h.Files[key]
		hasContent := file.Sum != absent && file.Sum != removed && file.Sum != unreadable
		isTracked := r.ID != 0 || local.replaced[key]
		if !hasContent || !isTracked || file.IsSpare || file.IsPackaged || r.Trial.hasWorkedWith(file.Sum, r.Sum) {
			continue
		}
		if remote != nil && remote.Files[key].Trial.hasWorkedWith(file.Sum, remote.Files[key].Sum) {
			continue
		}
		if use := local.findUse(key); use.application != "" && !use.isPage {
			found[use.resource] = true
		}
	}
	return found
}
