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

// unsetLoginUID is the content of /proc/PID/loginuid for a process outside any login session.
const unsetLoginUID = "4294967295"

// peerCredentials returns the credentials and supplementary groups of the process at the other end of c.
func peerCredentials(c net.Conn) (cred *unix.Ucred, groups []uint32, err error) {
	conn, ok := c.(syscall.Conn)
	if !ok {
		return nil, nil, errors.New("the connection is not a Unix socket")
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, nil, err
	}
	query := func(fd uintptr) {
		if cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			groups, err = peerGroups(fd)
		}
	}
	controlErr := raw.Control(query)
	return cred, groups, errors.Join(controlErr, err)
}

// peerGroups returns the supplementary groups that the peer had when it connected. See SO_PEERGROUPS in
// socket(7).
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

// PeerName returns the name of the user at the other end of c for the event log, or "" if it is unknown.
// After sudo or su it has the form "anna as root".
func PeerName(c net.Conn) string {
	cred, _, err := peerCredentials(c)
	if err != nil {
		return ""
	}
	uid := strconv.FormatUint(uint64(cred.Uid), 10)
	login, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid)) // The login UID survives sudo and su.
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

// PeerRole returns the role of the user at the other end of c. Root and the agent's own user are
// administrators. Other users get the highest role that their groups grant, or "".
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

// GrantGroupAccess lets the members of Groups connect to the socket at path. It skips groups that do not
// exist. The kernel rejects all other users, so they cannot put load on the agent.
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
		return fmt.Errorf("granting had's user groups access to %s: %w", path, err)
	}
	return nil
}

// encodeACL returns an ACL that grants read and write access only to the owner and the given groups. See
// acl(5) and linux/posix_acl_xattr.h.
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

// IsPeerRoot reports whether the process at the other end of c runs as root.
func IsPeerRoot(c net.Conn) bool {
	cred, _, err := peerCredentials(c)
	return err == nil && cred.Uid == 0
}
