package localsock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// GroupHint names who may use the agent besides root, for a hint.
const GroupHint = ", or as a member of the group had-view, had-operator or had-admin"

// unsetLoginUID is the login of a process that no login began (loginuid_read of the kernel).
const unsetLoginUID = "4294967295"

// peerCredentials returns the process at the other end of the local socket, and the groups of its user beside its own group.
func peerCredentials(c net.Conn) (cred *unix.Ucred, groups []uint32, err error) {
	conn, ok := c.(syscall.Conn)
	if !ok {
		return nil, nil, errors.New("no unix socket")
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, nil, err
	}
	ask := func(fd uintptr) {
		if cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			groups, err = peerGroups(fd)
		}
	}
	failed := raw.Control(ask)
	return cred, groups, errors.Join(failed, err)
}

// peerGroups is SO_PEERGROUPS of socket(7): as they were when the process connected.
func peerGroups(fd uintptr) ([]uint32, error) {
	groups := make([]uint32, 32)
	for {
		size := uint32(4 * len(groups))
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch {
		case errno == 0:
			return groups[:size/4], nil
		case errno != unix.ERANGE || int(size) <= 4*len(groups):
			return nil, os.NewSyscallError("getsockopt", errno)
		}
		groups = make([]uint32, size/4)
	}
}

// PeerName names the person at the other end of the local socket, for people who read the history: "anna as root" after
// sudo or su. It is empty when that cannot be told.
func PeerName(c net.Conn) string {
	cred, _, err := peerCredentials(c)
	if err != nil {
		return ""
	}
	uid := strconv.FormatUint(uint64(cred.Uid), 10)
	login, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid)) // proc_pid_loginuid(5): it survives sudo and su
	if id := strings.TrimSpace(string(login)); err == nil && id != unsetLoginUID && id != uid {
		return userName(id) + " as " + userName(uid)
	}
	return userName(uid)
}

func userName(uid string) string {
	if u, err := user.LookupId(uid); err == nil {
		return u.Username
	}
	return "user " + uid
}

// PeerRole is what the person at the other end of the local socket may do: everything as root and as the user of the
// agent, else as a member of Groups.
func PeerRole(c net.Conn) Role {
	cred, groups, err := peerCredentials(c)
	if err != nil {
		return ""
	}
	if cred.Uid == 0 || int(cred.Uid) == os.Geteuid() {
		return Admin
	}
	groups = append(groups, cred.Gid)
	for _, role := range slices.Backward(Roles) {
		if id, ok := groupID(Groups[role]); ok && slices.Contains(groups, id) {
			return role
		}
	}
	return ""
}

func groupID(name string) (uint32, bool) {
	g, err := user.LookupGroup(name)
	if err != nil {
		return 0, false
	}
	id, err := strconv.ParseUint(g.Gid, 10, 32)
	return uint32(id), err == nil
}

// GrantGroupAccess lets the members of Groups connect to the socket at a path, as far as this machine has these groups. The kernel
// keeps out everybody else, so that no other user can keep the agent busy.
func GrantGroupAccess(path string) error {
	var ids []uint32
	for _, role := range Roles {
		if id, ok := groupID(Groups[role]); ok {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	if err := unix.Setxattr(path, "system.posix_acl_access", encodeACL(ids), 0); err != nil {
		return fmt.Errorf("giving the groups of had access to %s: %w", path, err)
	}
	return nil
}

// encodeACL lets the owner of a file and some groups read and write it, and nobody else: acl(5), in the form of
// linux/posix_acl_xattr.h.
func encodeACL(groups []uint32) []byte {
	const (
		version                                      = 2
		userObj, groupObj, group, mask, other        = 0x01, 0x04, 0x08, 0x10, 0x20
		readWrite, nothing                    uint16 = 6, 0
		undefined                             uint32 = 1<<32 - 1
	)
	groups = slices.Compact(slices.Sorted(slices.Values(groups)))
	list := binary.LittleEndian.AppendUint32(nil, version)
	add := func(tag, rights uint16, id uint32) {
		list = binary.LittleEndian.AppendUint16(list, tag)
		list = binary.LittleEndian.AppendUint16(list, rights)
		list = binary.LittleEndian.AppendUint32(list, id)
	}
	add(userObj, readWrite, undefined)
	add(groupObj, nothing, undefined)
	for _, id := range groups {
		add(group, readWrite, id)
	}
	add(mask, readWrite, undefined)
	add(other, nothing, undefined)
	return list
}
