package cluster

import (
	"cmp"
	"path"
	"slices"

	"hacluster/internal/core/catalog"
)

// A Migration belongs to a deployment that may migrate a database (`hactl deploy --no-rollback`). A version that is known
// to be older must not use that database, even if the group is down without it. This is the exception to L1.
//
// Versions are recognized by their content. A member's own records would be reverted together with its files, and would
// miss a repair with scp.
type Migration struct {
	Older []Archive `json:"older,omitempty"` // The versions that precede the deployment.
}

// An Archive is one version of a WAR file or an executable jar.
type Archive struct {
	ContextPath string `json:"context_path"` // The URL path of the application.
	SHA256      string `json:"sha256"`       // The checksum, in hexadecimal.
}

// An ArchiveReport lists the archives that a member would load. It is zero unless the group has MigratedResources.
type ArchiveReport struct {
	// IsChecked means that the member has tried to read its archives. Loaded omits those that it could not read.
	IsChecked bool      `json:"is_checked,omitempty"`
	Loaded    []Archive `json:"loaded,omitempty"`
}

// Equal reports whether two reports have the same content.
func (r ArchiveReport) Equal(o ArchiveReport) bool {
	return r.IsChecked == o.IsChecked && slices.Equal(r.Loaded, o.Loaded)
}

// NewMigration returns the Migration of a deployment that is about to replace the given archives. It includes the versions
// of earlier deployments, because a snapshot can be several deployments old.
func (s State) NewMigration(d Deployment, replaced []Archive) *Migration {
	m := &Migration{}
	add := func(a Archive) {
		if !d.installs(a) && !slices.Contains(m.Older, a) {
			m.Older = append(m.Older, a)
		}
	}

	for _, archive := range replaced {
		add(archive)
		for _, earlier := range s.Deployments {
			if earlier.Group != d.Group || earlier.Resource != d.Resource || earlier.Result != DeploymentSucceeded {
				continue
			}
			for _, f := range earlier.Files {
				// Viewers can read a Migration, and could guess the password in a small file from its checksum.
				if extension := path.Ext(f.Name); extension == ".war" || extension == ".jar" {
					add(Archive{ContextPath: archive.ContextPath, SHA256: f.SHA256})
				}
			}
		}
	}
	return m
}

func (d *Deployment) installs(a Archive) bool {
	return !d.Reverts && slices.ContainsFunc(d.Files, func(f DeployedFile) bool { return f.SHA256 == a.SHA256 })
}

// deploymentsOf returns the deployments of a group whose files may be installed, oldest first. It includes a running one.
func (s *State) deploymentsOf(group string) (all []*Deployment) {
	for i := range s.Deployments {
		if d := &s.Deployments[i]; d.Group == group && d.Result != DeploymentRolledBack {
			all = append(all, d)
		}
	}
	if d := s.RunningDeployment(); d != nil && d.Group == group {
		all = append(all, d)
	}
	return all
}

// MigratedResources returns the resources of a group whose archives the members have to report.
func (s *State) MigratedResources(group string) (names []string) {
	for _, d := range s.deploymentsOf(group) {
		if d.Migration != nil && len(d.Migration.Older) > 0 && !slices.Contains(names, d.Resource) {
			names = append(names, d.Resource)
		}
	}
	return names
}

// FindMissedMigration returns a deployment with a Migration that the version on a member is known to precede, or nil.
func (s *State) FindMissedMigration(group, node string, archives ArchiveReport) *Deployment {
	deployments := s.deploymentsOf(group)
	for i, d := range deployments {
		if d.Migration == nil {
			continue
		}

		// Until a running deployment has moved the group, the previous version still serves the clients.
		if d.Result == "" {
			gs := s.Groups[group]
			awaitsTurn := slices.ContainsFunc(s.Rolling.Turns, func(t RollingTurn) bool { return t.Node == node && t.Order == 0 })
			if awaitsTurn && s.Rolling.HasChanged(cmp.Or(gs.Owner, gs.LastOwner)) {
				return d
			}
			continue
		}

		// An administrator who has restored the database installs the older version on purpose.
		for _, archive := range archives.Loaded {
			isRestored := slices.ContainsFunc(deployments[i+1:], func(later *Deployment) bool {
				isRollback := later.Reverts && slices.Equal(later.Files, d.Files) // A repeated deployment has another Upload.
				return isRollback || later.installs(archive)
			})
			if slices.Contains(d.Migration.Older, archive) && !isRestored {
				return d
			}
		}
	}
	return nil
}

// AllowOlderVersions removes the Migration from the deployments of a group.
type AllowOlderVersions struct {
	Group string `json:"group" format:"1"`
}

// Kind implements Command.
func (AllowOlderVersions) Kind() CommandKind { return CmdAllowOlder }

func (c AllowOlderVersions) subject() subject { return subject{group: c.Group} }

func (c AllowOlderVersions) apply(s State, p Proposal) (State, Result) {
	if _, exists := s.Groups[c.Group]; !exists {
		return s, stale(catalog.NoSuchGroup, "group", c.Group)
	}

	// Earlier states share the deployments.
	s.Deployments = slices.Clone(s.Deployments)
	if running := s.RunningDeployment(); running != nil {
		s.Rolling = new(*s.Rolling)
		s.Rolling.Deployment = new(*running)
	}

	for _, d := range s.deploymentsOf(c.Group) {
		d.Migration = nil
	}
	return s.withEvent(p), Result{}
}
