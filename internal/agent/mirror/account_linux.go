package mirror

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/resources/systemd"
)

// queryTimeout limits the queries to systemd about the services of a directory.
const queryTimeout = 10 * time.Second

// An account is the user of a service, as whom a helper runs.
type account struct {
	Name     string
	UID, GID int
	Groups   []int

	service resources.Spec
}

// listAccounts returns the users of some services. Root counts only if no service has another user, because a helper of root
// would carry the files of that user with the rights of root.
func listAccounts(ctx context.Context, services []resources.Spec) (accounts []account, _ error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	var asRoot []account
	for _, s := range services {
		u, err := driver.ConfiguredUser(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("finding the user of resource %s: %w", s.Name, err)
		}
		if u.IsRoot() && s.Kind.AcceptsDeployments() { // Apache's configuration names its user.
			in, err := driver.DescribeInstallation(ctx, s)
			if err != nil {
				return nil, fmt.Errorf("finding the user of resource %s: %w", s.Name, err)
			}
			u = in.User
		}

		if u.IsRoot() {
			asRoot = append(asRoot, account{Name: "root", UID: os.Geteuid(), GID: os.Getegid(), service: s})
		} else if uid, gid, groups, isKnown := servicefs.ForUser(u).IDs(); isKnown {
			accounts = append(accounts, account{Name: u.Name, UID: uid, GID: gid, Groups: groups, service: s})
		}
	}
	//safeguard:mirror-helper-is-root
	if len(asRoot) == len(services) {
		return asRoot, nil
	}
	return accounts, nil
}

// selectOwner returns the account that owns the directory.
func (p *place) selectOwner(accounts []account) (account, error) {
	if i := slices.IndexFunc(accounts, func(a account) bool { return a.UID == p.owner }); i >= 0 {
		return accounts[i], nil
	}

	// The path may be mistyped, so the advice must not give the service any files that it has never had.
	quoted := ""
	_, attributeErr := unix.Fgetxattr(int(p.dir.Fd()), tokenAttribute, nil)
	if names, _ := p.dir.Readdirnames(1); attributeErr == nil || len(names) == 0 {
		quoted = text.QuotePath(p.path)
	}
	return account{}, newProblem(catalog.MirrorWrongOwner, "path", p.path, "user", selectCreator(accounts, "").nameOrNone(), "quoted", quoted)
}

// selectCreator returns the account for which a missing directory is created, or nil if there is none. It prefers the user of
// the named resource, and then that of a Tomcat.
func selectCreator(accounts []account, resource string) *account {
	if len(accounts) == 0 {
		return nil
	}
	named := slices.IndexFunc(accounts, func(a account) bool { return a.service.Name == resource })
	if named >= 0 {
		return &accounts[named]
	}
	return &accounts[max(0, slices.IndexFunc(accounts, func(a account) bool { return a.service.Kind == resources.KindTomcat }))]
}

func (a *account) nameOrNone() string {
	if a == nil {
		return ""
	}
	return a.Name
}

// nameGroups returns the value for mirror.Directory.Groups. The members may have different IDs for a name.
func (a account) nameGroups() map[string]uint32 {
	groups := map[string]uint32{}
	for _, id := range append(slices.Clip(a.Groups), a.GID) {
		if g, err := user.LookupGroupId(strconv.Itoa(id)); err == nil {
			groups[g.Name] = uint32(id)
		}
	}
	return groups
}

// checkUnit returns the setting of the account's unit that forbids writing to a directory, or the zero Message.
func (a account) checkUnit(ctx context.Context, dir string) (catalog.Message, error) {
	if a.service.Unit == "" {
		return catalog.Message{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, setting, err := systemd.DescribeWriteAccess(ctx, a.service.Unit, dir, fsutil.EvalLinks)
	if err != nil || setting == "" {
		return catalog.Message{}, err
	}
	return catalog.New(catalog.ShareRestricted, "directory", dir, "unit", a.service.Unit, "setting", setting, "path", dir), nil
}

// listProcesses returns the processes of some services.
func listProcesses(ctx context.Context, services []resources.Spec) (all []int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for _, s := range services {
		pids, err := driver.Processes(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("finding the processes of resource %s: %w", s.Name, err)
		}
		all = append(all, pids...)
	}
	return all, nil
}
