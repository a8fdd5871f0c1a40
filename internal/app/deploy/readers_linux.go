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
	UID      int        `json:"uid"` // is -1 if this member lacks the account, or if the owner cannot reach the file
	GID      int        `json:"gid"` // is -1 if no group can
	Services []*account `json:"services,omitempty"`
	// Hidden lists the services that cannot read the file there. HasACL means that further accounts may be able to.
	Hidden []*account `json:"hidden,omitempty"`
	HasACL bool       `json:"has_acl,omitempty"`
}

var errExchanged = errors.New("the file was moved or replaced while it was read")

// describeReaders sets the fields that say who can read an open file on the source. It fails if that is not certain.
func (f *SyncedFile) describeReaders(file *os.File, info fs.FileInfo, targets map[string]Target) (err error) {
	if f.RealPath, err = servicefs.RealPath(file); err != nil {
		return err
	}
	if f.HiddenFrom, err = findHidden(f.RealPath, info, targets); err != nil {
		return err
	}

	f.InNewDirectory = restrictLikeParents(f.Permissions, f.RealPath)
	switch {
	case f.InNewDirectory.Mode&unix.S_IROTH == 0:
	case servicefs.FindAudience(file) != servicefs.Everyone:
		return errExchanged
	case len(f.HiddenFrom) > 0: // An ACL or the bits of the group keep a service out.
		f.InNewDirectory.Mode &^= unix.S_IRWXO
	}
	return nil
}

// findHidden returns the resources whose users may not read a file, which has a path without links. A user counts as a reader
// only after opening that very file, because the owner of a directory can make the path lead elsewhere for a moment.
func findHidden(path string, file fs.FileInfo, targets map[string]Target) (resources []string, err error) {
	for _, resource := range slices.Sorted(maps.Keys(targets)) {
		if targets[resource].account() == nil {
			continue
		}
		switch err := checkOpens(targets[resource].user(), path, file); {
		case errors.Is(err, fs.ErrPermission):
			resources = append(resources, resource)
		case err != nil:
			// The cause is not wrapped, so that callers cannot mistake it for a removed file.
			return nil, fmt.Errorf("checking whether resource %s can read the file: %v", resource, err)
		}
	}
	return resources, nil
}

// checkOpens returns an error unless a user gets a certain file by opening a path.
func checkOpens(u servicefs.User, path string, want fs.FileInfo) error {
	file, err := servicefs.ForUser(u).Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	got, err := file.Stat()
	if err == nil && !os.SameFile(got, want) {
		err = errExchanged
	}
	return err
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

	// An owner or a group that cannot reach the file on the source is no reader.
	for _, service := range r.Hidden {
		if service.UID == r.UID {
			r.UID = -1
		}
		if slices.Contains(service.Groups, r.GID) {
			r.GID = -1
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
