package deploy

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// NewTarget returns the target for an installation, and decides which of its paths only root can have chosen. dirs lists
// the directories that cluster.toml names for the resource.
func NewTarget(in installation.Installation, dirs []string) Target {
	t := Target{Base: in.Base, Dirs: slices.Clone(dirs), User: in.User.Name, Groups: in.User.Groups, StartsAsRoot: in.StartsAsRoot,
		Links: map[string]string{}, Java: java.MajorVersion(in.Versions[in.JavaVersionName()])}

	// In Red Hat's layout, Tomcat's user can replace the links to the package's directories. The user cannot have chosen
	// where such a link leads if it still leads where the package has pointed it. The same holds for cluster.toml.
	pin := func(link, dir string) {
		if exists(dir) && fsutil.EvalLinks(link) == dir {
			t.Links[link] = dir
		}
	}
	if name := filepath.Base(in.Base); in.Kind == installation.Tomcat && filepath.Dir(in.Base) == "/usr/share" {
		pin(in.Base+"/conf", "/etc/"+name)
		pin(in.Base+"/lib", "/usr/share/java/"+name)
		pin(in.Base+"/webapps", "/var/lib/"+name+"/webapps")
	}
	for _, dir := range dirs {
		if len(t.Links) == 0 {
			pin(in.Base, filepath.Clean(dir))
		}
	}

	isWritable := func(file string) bool { return file != "" && !servicefs.IsRootsAlone(t.followPinned(file)) }
	t.IsBaseUntrusted = slices.ContainsFunc(in.Origins, isWritable)
	isConfigTrusted := !t.IsBaseUntrusted && !slices.ContainsFunc(in.ConfigSources, isWritable)
	add := func(path string, isTrusted bool) {
		t.Paths = append(t.Paths, path)
		if isTrusted {
			t.Dirs = append(t.Dirs, path)
		}
	}

	for _, path := range in.Paths {
		isDocBase := slices.ContainsFunc(in.Applications, func(app installation.Application) bool {
			return app.DeclaredIn != "" && app.Source == path
		})
		switch {
		case isDocBase: // Its descriptor decides, below.
		case slices.Contains(in.Origins, path):
			add(path, !t.IsBaseUntrusted)
		default:
			add(path, isConfigTrusted)
		}
	}

	// A work directory is cleared with the permissions of the service's user. If that user is unknown, root clears it, so
	// the service must not have chosen it.
	hasAccount := t.account() != nil
	workDir := func(dir string, isTrusted bool) string {
		//safeguard:work-directory-cleared-by-root
		if hasAccount || isTrusted {
			return dir
		}
		return ""
	}

	for _, apps := range in.AppBases {
		add(apps.Dir, isConfigTrusted)
		host := Host{AppBase: apps.Dir, LegacyAppBase: apps.LegacyDir, WorkDir: workDir(apps.WorkDir, isConfigTrusted),
			UnpackWARs: apps.UnpackWARs, IsScanned: apps.IsScanned}
		if apps.IsDefaultHost {
			t.Hosts = slices.Insert(t.Hosts, 0, host)
		} else {
			t.Hosts = append(t.Hosts, host)
		}
	}
	for _, app := range in.Applications {
		if app.DeclaredIn != "" {
			add(app.Source, isConfigTrusted && !isWritable(app.DeclaredIn))
		}
		if known, found := installation.FindKnownArchive(app); found {
			t.Known = append(t.Known, known)
		}
		usesHostsWorkDir := filepath.Dir(app.WorkDir) == app.AppBase.WorkDir
		t.Applications = append(t.Applications, Application{Name: app.Name, Source: app.Source, Form: app.Form,
			DeclaredIn: app.DeclaredIn, AppBase: app.AppBase.Dir, Unpacked: app.Unpacked, IsReplicated: app.Sessions == installation.StorageReplicated,
			WorkDir: workDir(app.WorkDir, isConfigTrusted && usesHostsWorkDir)})
	}
	return t
}

// followPinned replaces a link of Target.Links at the beginning of a path.
func (t Target) followPinned(path string) string {
	for link, dir := range t.Links { // order-free: no link is beneath another one
		if fsutil.IsBeneath(path, link) {
			return filepath.Join(dir, strings.TrimPrefix(path, link))
		}
	}
	return path
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// baseDirs returns Base and those of its directories that packages link to other places, such as /etc/tomcat10.
func (t Target) baseDirs() []string {
	if t.Base == "" {
		return nil
	}
	return []string{t.Base, t.Base + "/conf", t.Base + "/lib", t.Base + "/webapps"}
}

// contains reports whether a path belongs to the resource. That prevents mistakes, and grants no right.
func (t Target) contains(path string) bool {
	return slices.ContainsFunc(slices.Concat(t.baseDirs(), t.Dirs, t.Paths), func(root string) bool {
		return fsutil.IsBeneath(path, root) || fsutil.IsBeneath(fsutil.EvalLinks(path), fsutil.EvalLinks(root))
	})
}

// isTrusted reports whether root has assigned a path to the resource. The path must contain only links that root controls.
func (t Target) isTrusted(path string) bool {
	roots := t.Dirs
	if !t.IsBaseUntrusted {
		roots = slices.Concat(roots, t.baseDirs())
	}
	dir, dirErr := asRoot.realPath(filepath.Dir(path))
	return dirErr == nil && slices.ContainsFunc(roots, func(root string) bool {
		resolved, err := asRoot.realPath(t.followPinned(root))
		isInside := err == nil && fsutil.IsBeneath(filepath.Join(dir, filepath.Base(path)), resolved)
		isMatch, _ := filepath.Match(root, path)
		return isInside || isMatch || path == root
	})
}

// locate removes the links from the path of a placement, and decides with whose rights the entry is written.
func (t Target) locate(p Placement) (entry, error) {
	path := t.followPinned(filepath.Clean(p.Path))
	realPath := func(a *account) (string, error) {
		if !p.Remove && p.Link == "" && !p.ReplacesLink {
			return a.realPath(path)
		}
		dir, err := a.realPath(filepath.Dir(path))
		return filepath.Join(dir, filepath.Base(path)), err
	}

	resolved, err := realPath(asRoot)
	isAssigned := p.IsTrusted || t.isTrusted(path)
	user := t.account()
	mustUseUser := p.AsUser && user != nil
	//safeguard:deploy-chosen-path
	if err == nil && isAssigned && !mustUseUser {
		return entry{Path: resolved, Alias: p.Path}, nil
	}

	var namedDir string
	if err == nil {
		namedDir = filepath.Dir(path)
	}

	// A deployment user or an ACME client has a link on the way, and gains nothing if its own rights apply.
	if isAssigned && !mustUseUser {
		control := servicefs.FindControl(path)
		if owner, isKnown := control.Owner(); isKnown && !control.InfluenceOf(t.user()).CanChange() {
			user = cmp.Or(findAccount(owner), user)
		}
	}

	switch {
	case user != nil:
		resolved, err = realPath(user)
	case err == nil:
		err = refuseOutside(resolved)
	}
	return entry{Path: resolved, Alias: p.Path, Writer: user, namedDir: namedDir, isForUser: p.IsForUser && p.AsUser}, err
}

// findAlias returns the path by which the service reaches a file, such as conf/server.xml for /etc/tomcat10/server.xml.
// The comparison of files uses that path.
func (t Target) findAlias(path string) string {
	if slices.ContainsFunc(t.Paths, func(root string) bool { return fsutil.IsBeneath(path, root) }) {
		return path
	}
	resolved := fsutil.EvalLinks(path)
	for _, root := range t.Paths {
		if rest, err := filepath.Rel(fsutil.EvalLinks(root), resolved); err == nil && filepath.IsLocal(rest) {
			return filepath.Join(root, rest)
		}
	}
	return path
}
