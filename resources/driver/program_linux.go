package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"hacluster/internal/proc"
)

// Find finds a program in the PATH that the resource will have, not in the agent's.
func Find(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, dir := range filepath.SplitList(proc.SearchPath) {
		p := filepath.Join(dir, name)
		if st, err := os.Stat(p); err == nil && !st.IsDir() && st.Mode()&0o111 != 0 {
			return p, nil
		}
	}
	return "", fmt.Errorf("program %q is not in %s: %w", name, proc.SearchPath, fs.ErrNotExist)
}

// CheckPrograms says which of the programs this node cannot execute, and why; empty: nothing is known against any.
func CheckPrograms(names ...string) string {
	for _, name := range names {
		path, err := Find(name)
		if err != nil {
			return fmt.Sprintf("program %s is not installed (looked in %s)", name, proc.SearchPath)
		}
		switch st, err := os.Stat(path); {
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Sprintf("program %s does not exist", path)
		case err == nil && st.IsDir():
			return fmt.Sprintf("program %s is a directory", path)
		case err == nil && st.Mode()&0o111 == 0:
			return fmt.Sprintf("program %s is not executable; run: chmod +x %s", path, path)
		}
	}
	return ""
}

// Account returns the attributes of a process in a session of its own, and the environment of its user. Empty is the
// user of this process.
func Account(name string) (*syscall.SysProcAttr, []string, error) {
	attr := &syscall.SysProcAttr{Setsid: true}
	env := []string{"PATH=" + proc.SearchPath, "LANG=C.UTF-8"}
	if name == "" {
		u, err := user.Current()
		if err != nil {
			return attr, append(env, "HOME=/", "USER="+strconv.Itoa(os.Getuid())), nil
		}
		return attr, append(env, loginEnv(u)...), nil
	}
	credential, login, err := credential(name)
	attr.Credential = credential
	return attr, append(env, login...), err
}

func loginEnv(u *user.User) []string {
	return []string{"HOME=" + u.HomeDir, "USER=" + u.Username, "LOGNAME=" + u.Username}
}

// credential resolves a user name or number to its ids, groups and login variables.
func credential(name string) (*syscall.Credential, []string, error) {
	u, err := user.Lookup(name)
	if err != nil {
		if _, e := strconv.ParseUint(name, 10, 32); e != nil {
			return nil, nil, fmt.Errorf("looking up user: %w", err)
		}
		if u, err = user.LookupId(name); err != nil {
			return nil, nil, fmt.Errorf("looking up user: %w", err)
		}
	}
	ids, err := u.GroupIds()
	if err != nil {
		return nil, nil, fmt.Errorf("looking up groups of user %s: %w", name, err)
	}
	nums := make([]uint32, 0, len(ids)+2)
	for _, id := range append([]string{u.Uid, u.Gid}, ids...) {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, nil, fmt.Errorf("looking up user %s: id %q: %w", name, id, err)
		}
		nums = append(nums, uint32(n))
	}
	return &syscall.Credential{Uid: nums[0], Gid: nums[1], Groups: nums[2:]}, loginEnv(u), nil
}
