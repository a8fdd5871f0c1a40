package fsutil

import (
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ACLAttribute is the extended attribute with the access ACL of a file. See linux/posix_acl_xattr.h.
const ACLAttribute = "system.posix_acl_access"

// An ACLEntry grants rights, which consist of unix.R_OK, W_OK and X_OK. ID is used only with ACLUser and ACLGroup.
type ACLEntry struct {
	Tag, Rights uint16
	ID          uint32
}

// These are the tags of an ACLEntry, in the order that the kernel requires.
const (
	ACLOwner uint16 = 1 << iota
	ACLUser
	ACLOwningGroup
	ACLGroup
	ACLMask
	ACLOthers
)

const aclVersion, aclHeaderBytes, aclEntryBytes = 2, 4, 8

// ReadACL returns the access ACL of an open file, or nil if it has none. The descriptor may have O_PATH.
func ReadACL(fd int) ([]ACLEntry, error) {
	value := make([]byte, 4<<10)
	size, err := unix.Getxattr(fmt.Sprintf("/proc/self/fd/%d", fd), ACLAttribute, value)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	entries := make([]ACLEntry, max(size-aclHeaderBytes, 0)/aclEntryBytes)
	_, err = binary.Decode(value[aclHeaderBytes:], binary.LittleEndian, entries)
	return entries, err
}

// WriteACL replaces the access ACL of a file. It follows links.
func WriteACL(path string, entries []ACLEntry) error {
	value, err := binary.Append(binary.LittleEndian.AppendUint32(nil, aclVersion), binary.LittleEndian, entries)
	if err != nil {
		return err
	}
	return unix.Setxattr(path, ACLAttribute, value, 0)
}
