package deploy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/servicefs"
)

// A replaced file keeps the permissions that it has on the receiver. An administrator who adds a password to a file often
// tightens its mode too, so those permissions must not disclose the new content.

// readers says who can read a private file on the source of a sync, in the IDs of this member.
type readers struct {
	UID      int        `json:"uid"`
	GID      int        `json:"gid"` // is -1 if no group can
	Services []*account `json:"services,omitempty"`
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
	p := item.Permissions
	isReachableByAll := restrictLikeParents(Permissions{Mode: unix.S_IROTH}, path).Mode&unix.S_IROTH != 0
	if isReachableByAll {
		p = item.InNewDirectory
	}
	if p.Mode&unix.S_IROTH != 0 {
		return nil
	}

	r := &readers{GID: -1}
	if owner, err := user.Lookup(p.Owner); err == nil {
		r.UID, _ = strconv.Atoi(owner.Uid)
	}
	if group, err := user.LookupGroup(p.Group); err == nil && p.Mode&unix.S_IRGRP != 0 {
		r.GID, _ = strconv.Atoi(group.Gid)
	}
	for _, resource := range slices.Sorted(maps.Keys(job.Targets)) {
		if service := job.Targets[resource].account(); service != nil && !slices.Contains(item.HiddenFrom, resource) {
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
	hasOtherReaders := file.Mode&unix.S_IROTH != 0 || file.Mode&unix.S_IRGRP != 0 && gid != r.GID
	if !file.is(unix.S_IFREG) || !hasOtherReaders {
		return nil
	}
	cannotRead := func(service *account) bool { return service.tryOpen(file, unix.O_RDONLY) != nil }
	services := slices.DeleteFunc(slices.Clone(r.Services), cannotRead)

	// No account gains the right to write. The owner thus stays, or becomes root.
	if uid != r.UID && !slices.ContainsFunc(r.Services, func(service *account) bool { return service.UID == uid }) {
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
	const aclName = "system.posix_acl_access"
	_ = unix.Removexattr(staged, aclName) // Most files have none.
	if err := errors.Join(os.Chown(staged, uid, gid), unix.Chmod(staged, mode)); err != nil {
		return err
	}

	// On the source, a service may have its access from an ACL, or from a group that it lacks on this member.
	var uids []int
	for _, service := range services {
		if cannotRead(service) {
			uids = append(uids, service.UID)
		}
	}
	if len(uids) == 0 {
		return nil
	}
	if err := unix.Setxattr(staged, aclName, encodeACL(mode, uids), 0); err != nil {
		return fmt.Errorf("letting the service read the file, whose owner or group differs between the members: %v", err)
	}
	return nil
}

// encodeACL returns an ACL that adds readers to a mode. See linux/posix_acl_xattr.h.
func encodeACL(mode uint32, uids []int) []byte {
	const version, owner, namedUser, group, mask, others = 2, 0x01, 0x02, 0x04, 0x10, 0x20
	acl := binary.LittleEndian.AppendUint32(nil, version)
	add := func(tag, rights uint32, id int) {
		acl = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(acl, tag|rights&7<<16), uint32(id))
	}

	add(owner, mode>>6, -1)
	for _, uid := range slices.Compact(slices.Sorted(slices.Values(uids))) {
		add(namedUser, unix.R_OK, uid)
	}
	add(group, mode>>3, -1)
	add(mask, mode>>3|unix.R_OK, -1)
	add(others, 0, -1)
	return acl
}
