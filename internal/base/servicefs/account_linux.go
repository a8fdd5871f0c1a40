package servicefs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/base/proc"
)

// account holds the IDs of a user other than root.
type account struct {
	UID, GID int
	Groups   []int // Sorted, and including GID.

	// Purpose distinguishes the helpers of one user. See WithOwnHelper.
	Purpose string `json:",omitempty"`
}

func newAccount(uid, gid int, groups []int) account {
	groups = append(groups, gid)
	slices.Sort(groups)
	return account{UID: uid, GID: gid, Groups: slices.Compact(groups)}
}

// identity determines with whose permissions an FS opens a path.
type identity struct {
	pid      int       // The process whose view of the file system applies, or 0 for this process.
	always   *account  // The account that opens every path, or nil.
	accounts []account // Each of these accounts opens the paths that it can influence.
	// usesOwners means that a path of any other account, such as a deployment user, is opened as that account.
	usesOwners bool
	// startsAsRoot means that the service reads the files of root before it changes to one of the accounts.
	startsAsRoot bool
	start        *int // The descriptor at which paths begin, or nil for the root directory.
}

func (id identity) isUnprivileged() bool { return id.always != nil }

// UID returns the user who owns the files that an FS from ForUser creates.
func (f FS) UID() int {
	if f.always == nil {
		return os.Geteuid()
	}
	return f.always.UID
}

// IDs returns the account of an FS from ForUser. isKnown is false if the FS uses the account of this process.
func (f FS) IDs() (uid, gid int, groups []int, isKnown bool) {
	if f.always == nil {
		return 0, 0, nil, false
	}
	return f.always.UID, f.always.GID, f.always.Groups, true
}

// ForConfiguredPaths returns an FS for paths that an administrator has chosen. Such a path is opened as one of the users
// if it passes through a directory which that user can modify, and otherwise as the account that owns its directories.
// Users that are not in /etc/passwd are ignored, so their links are refused.
func ForConfiguredPaths(users ...User) (f FS) {
	f.usesOwners = true
	for _, u := range users {
		found, err := lookupUser(u.Name)
		if err != nil {
			continue
		}
		groups, _ := found.GroupIds() // Missing groups can only deny access.
		for _, name := range u.Groups {
			if g, err := user.LookupGroup(name); err == nil {
				name = g.Gid
			}
			groups = append(groups, name)
		}
		if ids := parseIDs([]string{found.Uid, found.Gid}); len(ids) == 2 && !IsRoot(ids[0]) {
			f.accounts = append(f.accounts, newAccount(ids[0], ids[1], parseIDs(groups)))
		}
	}
	return f
}

// ForUser returns an FS for paths that the files of a service name, even if the service is stopped. Every path is opened as
// the user. For root, and for a user that is not in /etc/passwd, the result is the zero FS.
func ForUser(u User) FS {
	f := ForConfiguredPaths(u)
	if len(f.accounts) == 0 {
		return FS{}
	}
	f.always = &f.accounts[0]
	return f
}

// ForWorkers is ForConfiguredPaths for a service that starts as root and runs its workers as a user, as Apache does.
func ForWorkers(u User) FS {
	f := ForConfiguredPaths(u)
	f.startsAsRoot = true
	return f
}

// ForIDs is like ForUser for a job that changes files. It waits minutes for a slow disk, so the agent must not use it.
func ForIDs(uid, gid int, groups []int) FS {
	a := newAccount(uid, gid, slices.Clone(groups))
	a.Purpose = jobPurpose
	return FS{identity: identity{always: &a}}
}

// Below returns an FS in which "/" is an open file or directory. The user needs no access to the directories above it.
func (f FS) Below(fd int) FS {
	f.start = &fd
	return f
}

// OutsideSandbox returns an FS that has the mounts of the init process, in which ProtectSystem= of this process has no
// effect. The same user opens the files, with the same permissions.
func (f FS) OutsideSandbox() FS {
	f.pid = 1
	return f
}

// WithOwnHelper returns a copy of an FS from ForUser that has a separate helper for the given purpose. A file system that
// hangs then delays no other access of the same user.
func (f FS) WithOwnHelper(purpose string) FS {
	if f.always != nil {
		f.always = new(*f.always)
		f.always.Purpose = purpose
	}
	return f
}

func lookupUser(name string) (*user.User, error) {
	if _, err := strconv.Atoi(name); err == nil {
		return user.LookupId(name)
	}
	return user.Lookup(name)
}

// parseIDs returns the numbers among the fields.
func parseIDs(fields []string) (ids []int) {
	for _, field := range fields {
		if id, err := strconv.Atoi(field); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// ForProcess returns an FS for paths that a process of a service has chosen, as on its command line. The FS has the real
// IDs of the process and its view of the file system. configuredUser is User.Name of the service.
//
// Read the paths before this call. Otherwise the process could give up root in between, and choose them afterwards.
func ForProcess(pid int, configuredUser string) (FS, error) {
	// The owner of /proc/PID would not do: any process can make root the owner of those files (PR_SET_DUMPABLE).
	status, statusErr := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	auxv, auxvErr := os.ReadFile(fmt.Sprintf("/proc/%d/auxv", pid))
	if err := errors.Join(statusErr, auxvErr); err != nil {
		return FS{}, fmt.Errorf("identifying the user of process %d: %w", pid, err)
	}
	ids := func(field string) []int { return parseIDs(strings.Fields(proc.StatusField(string(status), field))) }
	uids, gids := ids("Uid"), ids("Gid")
	if len(uids) == 0 || len(gids) == 0 {
		return FS{}, fmt.Errorf("identifying the user of process %d: %w", pid, os.ErrProcessDone)
	}
	uid := uids[0]

	// Any user can run sudo under the name "java", and sudo makes root its real user before it prompts for a password.
	executedBy, known := executingUser(auxv)
	changedUser := known && executedBy != 0 && executedBy != uid
	if changedUser || (!known && uid == 0) {
		return FS{}, fmt.Errorf("process %d may have obtained its user ID from a set-user-ID program", pid)
	}
	if !canRunAs(configuredUser, uid) {
		return FS{}, fmt.Errorf("process %d does not belong to the service's user %s", pid, configuredUser)
	}

	f := FS{identity: identity{pid: pid}}
	if !IsRoot(uid) {
		f.always = new(newAccount(uid, gids[0], ids("Groups")))
	}
	return f, nil
}

// canRunAs reports whether a service that is started as the named user can have a process with this ID.
func canRunAs(name string, uid int) bool {
	if name == "" {
		return true
	}
	u, err := lookupUser(name)
	if err != nil { // The account comes from a directory service.
		return uid != 0
	}
	return u.Uid == "0" || u.Uid == strconv.Itoa(uid)
}

// executingUser returns the real user ID that a process had when it executed its program, given the kernel's copy of its
// auxiliary vector (getauxval(3)). It returns false for a process with another word size.
func executingUser(auxv []byte) (uid int, ok bool) {
	const atUID, wordSize = 11, strconv.IntSize / 8
	word := func(b []byte) int {
		if wordSize == 4 {
			return int(binary.NativeEndian.Uint32(b))
		}
		return int(binary.NativeEndian.Uint64(b))
	}
	for ; len(auxv) >= 2*wordSize; auxv = auxv[2*wordSize:] {
		if word(auxv) == atUID {
			return word(auxv[wordSize:]), true
		}
	}
	return 0, false
}
