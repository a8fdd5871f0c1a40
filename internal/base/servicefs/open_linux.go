package servicefs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

// An operation turns a path into a descriptor.
type operation byte

const (
	opStat operation = iota
	opRead
	opList
	opConnect
	opCreate
	opRemove
	opMkdir
	opTouch
	opCheckWritable
	opLstat
	opMkdirForAll
	opRemoveAll
	opCheckRead
	opCheckWrite
)

// Open opens a regular file for reading.
func (f FS) Open(name string) (*os.File, error) { return f.open(opRead, name) }

// Resolve returns an O_PATH descriptor for a file, or for the target of a link.
func (f FS) Resolve(name string) (fd int, err error) { return f.descriptor(opStat, name) }

// Stat describes a file, or the target of a link.
func (f FS) Stat(name string) (fs.FileInfo, error) {
	file, err := f.open(opStat, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return file.Stat()
}

// ReadDir describes the entries of a directory without following links, sorted by name.
func (f FS) ReadDir(name string) ([]fs.FileInfo, error) {
	dir, err := f.open(opList, name)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return readEntries(dir)
}

// OpenDir opens a directory for a caller that reads only some of its entries.
func (f FS) OpenDir(name string) (*os.File, error) { return f.open(opList, name) }

// Readlink returns the text of a symbolic link without accessing its target. It returns "" for any other file.
func (f FS) Readlink(name string) (string, error) {
	link, err := f.open(opLstat, name)
	if err != nil {
		return "", err
	}
	defer link.Close()
	if info, err := link.Stat(); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return "", err
	}

	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(int(link.Fd()), "", target)
	if err != nil {
		return "", &fs.PathError{Op: "readlink", Path: name, Err: err}
	}
	return string(target[:n]), nil
}

// Dial connects to a Unix socket on which the process of ForProcess listens.
func (f FS) Dial(name string) (net.Conn, error) {
	socket, err := f.open(opConnect, name)
	if err != nil {
		return nil, err
	}
	defer socket.Close()

	// In a shared /tmp, any user could have created the socket.
	peer, err := unix.GetsockoptUcred(int(socket.Fd()), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil || int(peer.Pid) != f.pid {
		return nil, fmt.Errorf("socket %s does not belong to process %d", name, f.pid)
	}
	return net.FileConn(socket)
}

// Create creates an empty file. It fails if the name exists.
func (f FS) Create(name string) error { return closeResult(f.open(opCreate, name)) }

// Touch is like Create, but the helper closes the file, which can hang on a network file system.
func (f FS) Touch(name string) error { return closeResult(f.open(opTouch, name)) }

// CheckExists returns an error unless the path leads to a file.
func (f FS) CheckExists(name string) error { return closeResult(f.open(opStat, name)) }

// CheckWritable returns an error unless the file system responds and permits new files in a directory. It writes nothing.
func (f FS) CheckWritable(dir string) error { return closeResult(f.open(opCheckWritable, dir)) }

// CheckRead returns an error unless the kernel lets the user of an FS from ForUser read a file.
func (f FS) CheckRead(name string) error { return closeResult(f.open(opCheckRead, name)) }

// CheckWrite is like CheckRead for writing. For a directory, it checks the right to add entries.
func (f FS) CheckWrite(name string) error { return closeResult(f.open(opCheckWrite, name)) }

// Mkdir creates a directory that every user can enter.
func (f FS) Mkdir(name string) error { return closeResult(f.open(opMkdirForAll, name)) }

// RemoveAll is like os.RemoveAll.
func (f FS) RemoveAll(name string) error {
	if err := closeResult(f.open(opRemoveAll, name)); !IsMissing(err) {
		return err
	}
	return nil
}

// WriteNew creates a file that only its owner can read, and the missing directories above it. It fails if the name exists.
func (f FS) WriteNew(name string, content io.Reader) error {
	if err := f.mkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	file, err := f.open(opCreate, name)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

func (f FS) mkdirAll(dir string) error {
	if _, err := f.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := f.mkdirAll(filepath.Dir(dir)); err != nil {
		return err
	}
	return closeResult(f.open(opMkdir, dir))
}

// Remove removes a file or a link.
func (f FS) Remove(name string) error { return closeResult(f.open(opRemove, name)) }

func closeResult(file *os.File, err error) error {
	if err != nil {
		return err
	}
	return file.Close()
}

// IsDenied reports whether an error means that permissions or the rule of this package forbid the access.
func IsDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fsutil.ErrForeignLink)
}

var errInfluenced = errors.New("another account can influence the path")

func (f FS) open(op operation, name string) (*os.File, error) {
	fd, err := f.descriptor(op, name)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// descriptor performs an operation with the permissions that the rule of this package prescribes.
func (f FS) descriptor(op operation, name string) (int, error) {
	path, err := filepath.Abs(name)
	if err != nil {
		return -1, err
	}
	defer trackCall(path)()
	root, err := f.openRoot()
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(root)

	fd, as := -1, f.always
	if as == nil {
		fd, as, err = f.performAsRoot(op, root, path)
	}

	// The helper starts again from the beginning of the path.
	if as != nil {
		timeout := callTimeout
		if as.Purpose == jobPurpose {
			timeout = jobTimeout
		}
		fd, err = helperFor(*as).call(op, root, path, timeout)
	}
	if as != nil && errors.Is(err, fs.ErrPermission) {
		if own, isOpen := f.openRootsFile(op, root, path, *as); isOpen {
			return own, nil
		}
		err = fmt.Errorf("%w for the service's user (ID %d)", err, as.UID)
	}
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return fd, nil
}

// openRoot returns a new descriptor for the file at which paths begin.
func (f FS) openRoot() (int, error) {
	if f.start != nil {
		return unix.FcntlInt(uintptr(*f.start), unix.F_DUPFD_CLOEXEC, 0)
	}
	dir := "/"
	if f.pid != 0 {
		dir = fmt.Sprintf("/proc/%d/root", f.pid)
	}
	root, err := fsutil.OpenAt(unix.AT_FDCWD, dir, unix.O_PATH|unix.O_DIRECTORY)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) {
		err = ErrExited
	}
	return root, err
}

// openRootsFile is the one exception to the rule of this package. Root reads a file of its own, such as Apache's key, in a
// directory of an account that may not read it. That account cannot have brought the file from outside its directories,
// because the path has no link of its making and the file has no second name. A service that never runs as root has no use for
// such a file.
func (f FS) openRootsFile(op operation, root int, path string, denied account) (fd int, isOpen bool) {
	isService := slices.ContainsFunc(f.accounts, func(a account) bool { return a.UID == denied.UID })
	if f.always != nil || isService && !f.startsAsRoot || op != opStat && op != opRead && op != opList {
		return -1, false
	}
	fd, err := perform(op, root, path, followRootsLinks())
	if err != nil {
		return -1, false
	}

	var file unix.Stat_t
	err = unix.Fstat(fd, &file)
	hasSecondName := file.Mode&unix.S_IFMT != unix.S_IFDIR && file.Nlink > 1
	//safeguard:root-reads-linked-secret
	if err != nil || hasSecondName || !IsRoot(int(file.Uid)) {
		unix.Close(fd)
		return -1, false
	}
	return fd, true
}

// performAsRoot follows a path until it meets something that another account controls. It then returns that account
// instead of a descriptor.
func (f FS) performAsRoot(op operation, root int, path string) (fd int, as *account, err error) {
	isOwnerDue := f.usesOwners
	var c Control
	fd, err = perform(op, root, path, func(step fsutil.Step) error {
		if step.Entry == nil {
			return nil
		}
		if as = f.findAccount(findReplacers(step)); as != nil {
			return errInfluenced
		}

		// A deployment user or an ACME client owns this part of the path, but a service may control a later part.
		linkErr := fsutil.RefuseForeignLink(step.Dir, step.Entry)
		isForeign := linkErr != nil || !IsRoot(int(step.Dir.Uid))
		if isForeign && isOwnerDue {
			isOwnerDue = false
			c = findControl(root, path)
			as = f.findAccount(c.redirect)
			if owner, isKnown := c.Owner(); isKnown && as == nil {
				as = ForUser(owner).always
			}
		}

		// The third account may have chosen the rest of the path, and must not borrow the rights of a service for it.
		if c.isUnknown {
			as = nil
			return linkErr
		}

		// No single account controls the path, as when the owner of the link is not in /etc/passwd.
		if as == nil && linkErr != nil && len(f.accounts) == 1 {
			as = &f.accounts[0]
		}
		if as != nil {
			return errInfluenced
		}
		return linkErr
	})
	return fd, as, err
}

// findAccount returns the first account of a service that is among the writers, or nil.
func (f FS) findAccount(w writers) *account {
	if i := slices.IndexFunc(f.accounts, w.include); i >= 0 {
		return &f.accounts[i]
	}
	return nil
}

// perform carries out an operation with the permissions of this process, and returns a new descriptor.
func perform(op operation, root int, path string, visit func(fsutil.Step) error) (int, error) {
	var base string
	if slices.Contains([]operation{opCreate, opRemove, opRemoveAll, opMkdir, opMkdirForAll, opLstat, opTouch}, op) {
		path, base = filepath.Split(path)
	}
	handle, err := fsutil.Walk(root, path, visit)
	if err != nil {
		return -1, err
	}
	defer unix.Close(handle)
	if err := checkType(op, handle); err != nil {
		return -1, err
	}

	// This name leads to the file that was checked, even if the path has changed since.
	checked := fmt.Sprintf("/proc/self/fd/%d", handle)
	switch op {
	case opRead, opList:
		return fsutil.OpenAt(unix.AT_FDCWD, checked, unix.O_RDONLY|unix.O_NONBLOCK) // A file lease would block the call.
	case opConnect:
		return connect(checked)
	case opCreate:
		return fsutil.OpenAt(handle, base, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY)
	case opLstat:
		return fsutil.OpenAt(handle, base, unix.O_PATH|unix.O_NOFOLLOW)
	case opTouch:
		file, err := fsutil.OpenAt(handle, base, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY)
		if err != nil {
			return -1, err
		}
		unix.Close(file)
	case opCheckWritable:
		// An NFS client answers access(2) from its cache, but sends each statfs(2) to the server.
		if err = unix.Fstatfs(handle, new(unix.Statfs_t)); err == nil {
			err = unix.Access(checked+"/", unix.W_OK|unix.X_OK)
		}
	case opCheckRead:
		err = unix.Access(checked, unix.R_OK)
	case opCheckWrite:
		if err = unix.Access(checked+"/", unix.W_OK|unix.X_OK); errors.Is(err, unix.ENOTDIR) {
			err = unix.Access(checked, unix.W_OK)
		}
	case opMkdir:
		err = unix.Mkdirat(handle, base, 0o750)
	case opMkdirForAll:
		err = unix.Mkdirat(handle, base, 0o755)
	case opRemove:
		err = unix.Unlinkat(handle, base, 0)
	case opRemoveAll:
		err = os.RemoveAll(checked + "/" + base)
	}
	if err != nil {
		return -1, err
	}
	return unix.FcntlInt(uintptr(handle), unix.F_DUPFD_CLOEXEC, 0)
}

// checkType rejects files that are unsafe to open or to read. A pipe blocks, opening a watchdog device arms it, and the
// contents of some files in /proc depend on the privileges of the reader.
func checkType(op operation, fd int) error {
	if op != opRead && op != opList {
		return nil
	}
	var file unix.Stat_t
	var system unix.Statfs_t
	if err := errors.Join(unix.Fstat(fd, &file), unix.Fstatfs(fd, &system)); err != nil {
		return err
	}
	switch kind := file.Mode & unix.S_IFMT; {
	case op == opList && kind != unix.S_IFDIR:
		return unix.ENOTDIR
	case op == opRead && kind != unix.S_IFREG, system.Type == unix.PROC_SUPER_MAGIC:
		return errNotRegular
	}
	return nil
}

// connect fails instead of waiting if the listener's queue is full.
func connect(path string) (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}
