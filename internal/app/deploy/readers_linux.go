package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// A replaced file keeps the permissions that it has on the receiver. An administrator who adds a password to a file often
// tightens its mode too, so those permissions must not disclose the new content.

// readers says who can read a private file on the source of a sync, in the IDs of this member.
type readers struct {
	UID      int        `json:"uid"` // is -1 if this member lacks the account
	GID      int        `json:"gid"` // is -1 if no group can
	Services []*account `json:"services,omitempty"`
	// Hidden lists the services that cannot read the file there. HasACL means that further accounts may be able to.
	Hidden []*account `json:"hidden,omitempty"`
	HasACL bool       `json:"has_acl,omitempty"`
}

// findHidden returns the resources whose users cannot open a file.
func findHidden(path string, targets map[string]Target) (resources []string) {
	for _, resource := range slices.Sorted(maps.Keys(targets)) {
		file, err := servicefs.ForUser(targets[resource].user()).Open(path)
		if err == nil {
			file.Close()
		}
		if errors.Is(err, fs.ErrPermission) {
			resources = append(resources, resource)
		}
	}
	return resources
}

// findReaders returns who may read the content of an item at a path, or nil for everyone who can reach the path.
func (job *SyncJob) findReaders(item SyncItem, path string) *readers {
	// The file itself must be private, unless its directories protect it as on the source, and nobody can exchange them.
	p := item.InNewDirectory
	isDirReliable := len(item.HiddenFrom) == 0 || servicefs.FindControl(path).IsNameRootsAlone()
	if isDirReliable && restrictLikeParents(item.Permissions, path) == p {
		p = item.Permissions
	}
	if p.Mode&unix.S_IROTH != 0 {
		return nil
	}

	r := &readers{UID: findUID(p.Owner), GID: -1, HasACL: item.HasACL}
	if p.Mode&unix.S_IRGRP != 0 {
		r.GID = findGID(p.Group)
	}
	for _, resource := range slices.Sorted(maps.Keys(job.Targets)) {
		switch service := job.Targets[resource].account(); {
		case service == nil:
		case slices.Contains(item.HiddenFrom, resource):
			r.Hidden = append(r.Hidden, service)
		default:
			r.Services = append(r.Services, service)
		}
	}
	return r
}

// restrict takes away the access to a staged file that the source does not grant.
func (r *readers) restrict(staged string) error {
	if r == nil {
		return nil
	}
	file, err := openStored(staged)
	if err != nil {
		return err
	}
	defer file.close()
	uid, gid := int(file.Uid), int(file.Gid)
	mayOwnerRead := uid == r.UID || slices.ContainsFunc(r.Services, func(service *account) bool { return service.UID == uid })
	canRead := func(service *account) bool { return service.checkRead(file) == nil }
	acl, _ := fsutil.ReadACL(file.fd)
	switch {
	case !file.is(unix.S_IFREG):
		return nil
	case !mayOwnerRead && !servicefs.IsRoot(uid):
	case file.Mode&unix.S_IROTH != 0, file.Mode&unix.S_IRGRP != 0 && gid != r.GID:
	case acl != nil && !r.HasACL, slices.ContainsFunc(r.Hidden, canRead):
	default:
		return nil
	}
	services := slices.DeleteFunc(slices.Clone(r.Services), func(service *account) bool { return !canRead(service) })

	// No account gains the right to write. The owner thus stays, or becomes root.
	if !mayOwnerRead {
		uid = os.Geteuid()
	}
	mode := file.Mode & unix.S_IRWXU
	switch r.GID {
	case -1:
	case gid:
		mode |= file.Mode&unix.S_IRWXG | unix.S_IRGRP
	default:
		gid, mode = r.GID, mode|unix.S_IRGRP|file.Mode&unix.S_IXGRP
	}
	_ = unix.Removexattr(staged, fsutil.ACLAttribute) // Most files have none.
	if err := errors.Join(os.Chown(staged, uid, gid), unix.Chmod(staged, mode)); err != nil {
		return err
	}

	// On the source, a service may have its access from an ACL, or from a group that it lacks on this member.
	var uids []int
	for _, service := range services {
		if !canRead(service) {
			uids = append(uids, service.UID)
		}
	}
	if len(uids) == 0 {
		return nil
	}
	if err := fsutil.WriteACL(staged, addReaders(mode, uids)); err != nil {
		return fmt.Errorf("letting the service read the file, whose owner or group differs between the members: %v", err)
	}
	return nil
}

// addReaders returns an ACL that adds readers to a mode.
func addReaders(mode uint32, uids []int) []fsutil.ACLEntry {
	owner, group := uint16(mode>>6&7), uint16(mode>>3&7)
	acl := []fsutil.ACLEntry{{Tag: fsutil.ACLOwner, Rights: owner}}
	for _, uid := range slices.Compact(slices.Sorted(slices.Values(uids))) {
		acl = append(acl, fsutil.ACLEntry{Tag: fsutil.ACLUser, Rights: unix.R_OK, ID: uint32(uid)})
	}
	return append(acl, fsutil.ACLEntry{Tag: fsutil.ACLOwningGroup, Rights: group},
		fsutil.ACLEntry{Tag: fsutil.ACLMask, Rights: group | unix.R_OK}, fsutil.ACLEntry{Tag: fsutil.ACLOthers})
}

// limitGroupToACL returns a mode with the rights that the group really has. If a file has an ACL, the group bits show only
// the most that any entry grants.
func limitGroupToACL(mode fs.FileMode, acl []fsutil.ACLEntry) fs.FileMode {
	for _, entry := range acl {
		if entry.Tag == fsutil.ACLOwningGroup {
			mode &= 0o707 | fs.FileMode(entry.Rights)<<3
		}
	}
	return mode
}

// findUID returns this member's ID for Permissions.Owner, or -1. An account from a directory service has the same ID on all
// members, and no name that this program can look up.
func findUID(name string) int {
	if found, err := user.Lookup(name); err == nil {
		name = found.Uid
	} else if _, err := user.LookupId(name); err == nil {
		return -1
	}
	return parseID(name)
}

// findGID is like findUID for Permissions.Group.
func findGID(name string) int {
	if found, err := user.LookupGroup(name); err == nil {
		name = found.Gid
	} else if _, err := user.LookupGroupId(name); err == nil {
		return -1
	}
	return parseID(name)
}

func parseID(text string) int {
	id, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return id
}
