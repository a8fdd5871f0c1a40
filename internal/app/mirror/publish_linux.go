package mirror

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A plan is one publication, together with the files in the spool. Once it is stored, it is carried out, again and
// again if necessary. A later version of the program must be able to read it.
type plan struct {
	Cut          *Cut  // nil for a partial publication
	Since        int64 // by fileClock: when the stage was begun
	IsComparison bool  // Nothing may be deleted.
	Directories  map[string]attributes
	Patches      map[string]*patch
}

type attributes struct {
	Mode     uint32
	Group    uint32
	HasGroup bool
	Time     int64 // of a regular file
}

// A patch changes some blocks of a file in place.
type patch struct {
	Name       string // of the file with the blocks
	Size       int64
	Blocks     []bool // true for a changed block
	Attributes attributes

	base   status
	isLost bool
}

func (p *patch) changesContent() bool {
	return p.Size != p.base.size || slices.Contains(p.Blocks, true)
}

// The name of the plan's file in the spool says how far the publication has come. Each phase can be repeated.
const (
	phaseDraft    = "plan.draft"
	phaseRemoving = "plan.removing"
	phasePlacing  = "plan.placing"
	phaseDone     = "plan.done"
)

func (p *plan) write(spool int) error {
	fd, _, err := openRegular(spool, phaseDraft, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), phaseDraft)
	return errors.Join(gob.NewEncoder(file).Encode(p), file.Close())
}

// readPlan returns nil if the spool has no plan.
func readPlan(spool int) (p *plan, phase string, err error) {
	for _, phase := range []string{phaseRemoving, phasePlacing, phaseDone} {
		fd, _, err := openRegular(spool, phase, unix.O_RDONLY)
		if err == errGone {
			continue
		} else if err != nil {
			return nil, "", err
		}
		file := os.NewFile(uintptr(fd), phase)
		defer file.Close()
		if err := gob.NewDecoder(bufio.NewReader(file)).Decode(&p); err != nil {
			return nil, "", fmt.Errorf("reading the plan: %w", err)
		}
		for name := range p.Directories {
			if name != "." && !isValidPath(name) {
				return nil, "", fmt.Errorf("the plan has the invalid path %q", name)
			}
		}
		for name, patch := range p.Patches {
			if !isValidPath(name) || !isValidPath(patch.Name) || path.Base(patch.Name) != patch.Name ||
				int64(len(patch.Blocks)) > countBlocks(patch.Size) {
				return nil, "", fmt.Errorf("the plan has an invalid patch of %q", name)
			}
		}
		return p, phase, nil
	}
	return nil, "", nil
}

func advance(spool int, from, to string) error {
	if err := unix.Renameat(spool, from, spool, to); err != nil {
		return os.NewSyscallError("rename", err)
	}
	return os.NewSyscallError("fsync", unix.Fsync(spool))
}

func emptySpool(spool int) error {
	return forEachName(spool, func(name string) error { return removeAll(spool, name) })
}

// FinishPlan completes an interrupted publication, if there is one, and calls published for its cut. A partial
// publication has no cut. FinishPlan must succeed before the service starts, because the directory may be torn.
func FinishPlan(dir Directory, published func(Cut) error) error {
	c, err := openReplica(dir)
	if err != nil {
		return err
	}
	defer unix.Close(c.work)
	return c.finishPlan(func(bool) error { return nil }, published)
}

func (c *replica) finishPlan(before func(isPartial bool) error, published func(Cut) error) error {
	spool, err := openDir(c.work, spoolName)
	if err == errGone {
		return nil
	} else if err != nil {
		return err
	}
	defer unix.Close(spool)
	p, phase, err := readPlan(spool)
	if err != nil {
		return err
	} else if p == nil {
		return emptySpool(spool)
	}
	if err := before(p.Cut == nil); err != nil {
		return err
	}
	_, err = c.carryOut(p, phase, true, published)
	return err
}

// flush writes the whole file system to the disk, which is much faster than flushing many files one at a time.
func (c *replica) flush() error {
	c.isFlushing.Store(true)
	defer c.isFlushing.Store(false)
	return os.NewSyscallError("syncfs", unix.Syncfs(c.work))
}

// A publication is one attempt to carry out a plan.
type publication struct {
	*replica
	*plan
	spool int
	// isRepeated is true after an interruption, during which another process may have used the copy.
	isRepeated bool
	asideName  string
	aside      *cursor // creates directories in the work directory
	staged     *cursor
	other      [blockSize]byte
}

// carryOut completes a stored plan from the given phase, and empties the spool. It returns a time after its changes.
func (c *replica) carryOut(stored *plan, phase string, isRepeated bool, published func(Cut) error) (at int64, err error) {
	spool, err := openDir(c.work, spoolName)
	if err != nil {
		return 0, err
	}
	defer unix.Close(spool)
	p := &publication{replica: c, plan: stored, spool: spool, isRepeated: isRepeated, asideName: newAsideName(),
		aside: newCursor(c.work, makeDir), staged: newCursor(spool, openDir)}
	defer p.aside.reset()
	defer p.staged.reset()

	// The removals must never be repeated after a new file has taken one of their paths.
	if phase == phaseRemoving {
		if err := p.removeMarked(); err != nil {
			return 0, fmt.Errorf("removing files from the copy: %w", err)
		}
		if err := advance(spool, phaseRemoving, phasePlacing); err != nil {
			return 0, err
		}
	}

	var damage error
	if phase != phaseDone {
		if damage = p.placeAll(); damage != nil && !errors.Is(damage, ErrDamaged) {
			return 0, fmt.Errorf("placing files in the copy: %w", damage)
		}
		changedUntil := time.Now().UnixNano()
		if err := c.flush(); err != nil {
			return 0, err
		}
		waitForTick(changedUntil)
		if damage != nil {
			return 0, errors.Join(damage, unix.Unlinkat(spool, phasePlacing, 0), unix.Fsync(spool))
		}
		if err := advance(spool, phasePlacing, phaseDone); err != nil {
			return 0, err
		}
	}

	// The time of the last rename is the time of the publication, however late it is reported.
	done, err := statAt(spool, phaseDone)
	if err != nil {
		return 0, err
	}
	if p.Cut != nil {
		p.Cut.ReceiverTime = time.Unix(0, done.ctime)
		if err := published(*p.Cut); err != nil {
			return 0, err
		}
	}
	return done.ctime, emptySpool(spool)
}

func (p *publication) removeMarked() error {
	hasRemoved := false
	for _, name := range []string{loseName, removeName} {
		fate := p.usualFate()
		if name == loseName {
			fate = fateLost
		}
		err := p.walkSpool(p.spool, name, p.root, ".", func(_, dir int, q string, mark, old status) error {
			if mark.isDir() { // It only leads to marks, and the copy no longer has the directory.
				return nil
			}
			hasRemoved = true
			return p.dispose(dir, q, old, fate)
		})
		if err != nil {
			return err
		}
	}
	if !hasRemoved {
		return nil
	}
	return p.flush()
}

// walkSpool walks a tree of the spool and the copy together. It descends where both have a directory, and calls visit
// for every other entry of the spool, with its directory in the spool and in the copy. The copy's path is q.
func (p *publication) walkSpool(spoolParent int, spoolName string, parent int, q string,
	visit func(spoolDir, dir int, q string, staged, old status) error) error {
	dir, err := p.enterWritable(parent, q)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	return forEachChild(spoolParent, spoolName, func(spoolDir int, name string) error {
		p.steps.Add(1)
		child := join(q, name)
		staged, err1 := statAt(spoolDir, name)
		old, err2 := statAt(dir, name)
		switch {
		case err1 != nil || err2 != nil:
			return errors.Join(err1, err2)
		case p.isLocal(child) && old.exists():
			return nil
		case staged.isDir() && old.isDir():
			return p.walkSpool(spoolDir, name, dir, child, visit)
		}
		return visit(spoolDir, dir, child, staged, old)
	})
}

func (p *publication) enterWritable(parent int, q string) (int, error) {
	dir, err := p.enter(parent, path.Base(q), q)
	if err != nil {
		return -1, err
	}
	st, err := statAt(dir, "")
	if err == nil && st.mode&0o200 == 0 {
		err = os.NewSyscallError("chmod", unix.Fchmod(dir, st.mode&keptBits|0o200))
	}
	if err != nil {
		unix.Close(dir)
		return -1, err
	}
	return dir, nil
}

// A fate is what happens to a file that leaves the copy.
type fate int

const (
	fateDeleted  fate = iota // The receiver has seen the owner delete or overwrite the file.
	fateReplaced             // The file is set aside for a while.
	fateLost                 // The file is set aside until an administrator removes it.
)

func (p *publication) usualFate() fate {
	if p.IsComparison {
		return fateReplaced
	}
	return fateDeleted
}

// fateOf makes a lost file of one that the sender cannot have had.
func (p *publication) fateOf(dir int, q string, old status, planned fate) fate {
	isNew := (p.IsComparison || p.isRepeated) && old.ctime >= p.Since
	switch {
	case !old.isMirrored():
		return fateDeleted
	case isNew, p.hasForeignChange(q), p.whyLeftOut(dir, q, old) != "":
		return fateLost
	}
	return planned
}

// dispose is the only function that takes files out of the copy. It leaves local data, mounts and the directories of
// other accounts in place, with the directories above them.
func (p *publication) dispose(dir int, q string, old status, planned fate) error {
	p.steps.Add(1)
	name := path.Base(q)
	if !old.exists() || old.isMount || p.isLocal(q) || p.Patches[q] != nil {
		return nil
	}

	if old.isDir() {
		fd, err := p.enterWritable(dir, q)
		if isOutOfReach(err) {
			return nil
		} else if err != nil {
			return err
		}
		defer unix.Close(fd)
		err = forEachName(fd, func(name string) error {
			st, err := statAt(fd, name)
			if err != nil {
				return err
			}
			return p.dispose(fd, join(q, name), st, planned)
		})
		if err != nil {
			return err
		}
		if err := unix.Unlinkat(dir, name, unix.AT_REMOVEDIR); err == nil {
			p.noteOwnChange(q)
		} else if err != unix.ENOTEMPTY {
			return &os.PathError{Op: "rmdir", Path: q, Err: err}
		}
		return nil
	}

	defer p.noteOwnChange(q)
	fate := p.fateOf(dir, q, old, planned)
	if fate == fateDeleted || p.isStagedAgain(dir, q, old) {
		if err := unix.Unlinkat(dir, name, 0); err != nil {
			return &os.PathError{Op: "remove", Path: q, Err: err}
		}
		return nil
	}
	top := replacedDirectory
	if fate == fateLost {
		top = LostDirectory
		p.lostFiles.Add(1)
	}
	target, err := p.aside.open(path.Join(top, p.asideName, path.Dir(q)))
	if err != nil {
		return err
	}
	if err := unix.Renameat(dir, name, target, name); err != nil {
		return &os.PathError{Op: "set aside", Path: q, Err: err}
	}
	return nil
}

// isStagedAgain reports whether the plan puts the same content at the path of a file. After an error, it does not.
func (p *publication) isStagedAgain(dir int, q string, old status) bool {
	name := path.Base(q)
	stagedDir, staged, err := p.staged.stat(putName + "/" + q)
	if err != nil || staged.mode&unix.S_IFMT != old.mode&unix.S_IFMT || staged.size != old.size {
		return false
	}
	if old.isLink() {
		a, err1 := readLink(dir, name)
		b, err2 := readLink(stagedDir, name)
		return err1 == nil && err2 == nil && bytes.Equal(a, b)
	}

	readers := [2]blockReader{{size: old.size, buffer: &p.buffer}, {size: old.size, buffer: &p.other}}
	for i, parent := range []int{dir, stagedDir} {
		if readers[i].fd, _, err = openRegular(parent, name, unix.O_RDONLY); err != nil {
			return false
		}
		defer unix.Close(readers[i].fd)
	}
	for i := range countBlocks(old.size) {
		p.steps.Add(1)
		a, err1 := readers[0].read(i)
		b, err2 := readers[1].read(i)
		if err1 != nil || err2 != nil || !bytes.Equal(a, b) {
			return false
		}
	}
	return true
}

// placeAll renames the staged files into the copy, patches files, and sets the attributes of directories.
func (p *publication) placeAll() error {
	if err := p.watchDirectories(); err != nil {
		return err
	}
	err := p.walkSpool(p.spool, putName, p.root, ".", func(spoolDir, dir int, q string, staged, old status) error {
		// Only a removal explains a change between a file and a directory, and the removals are over.
		fate := p.usualFate()
		if old.isDir() || staged.isDir() {
			fate = fateLost
		}
		if staged.isDir() || p.fateOf(dir, q, old, fate) != fateDeleted {
			if err := p.dispose(dir, q, old, fate); err != nil {
				return err
			}
		}
		if err := unix.Renameat(spoolDir, path.Base(q), dir, path.Base(q)); err != nil {
			return &os.PathError{Op: "rename", Path: q, Err: err}
		}
		p.noteOwnChange(q)
		return nil
	})
	if err != nil {
		return err
	}

	var damage error
	c := p.newCursor()
	defer c.reset()
	for q, patch := range p.Patches {
		if p.hasForeignChange(q) {
			damage = fmt.Errorf("%w: %q was changed", ErrDamaged, q)
		} else if err := p.applyPatch(c, q, patch); isOutOfReach(err) {
			damage = fmt.Errorf("%w: %q is missing", ErrDamaged, q)
		} else if err != nil {
			return fmt.Errorf("patching %q: %w", q, err)
		}
		p.noteOwnChange(q)
	}

	for q, a := range p.Directories {
		p.steps.Add(1)
		dir, err := c.open(path.Dir(q))
		if err == nil {
			dir, err = openDir(dir, path.Base(q)) // The cursor does not enter a local directory.
		}
		if err == nil {
			err = p.setAttributes(dir, q, a)
			unix.Close(dir)
		}
		if err != nil && !isOutOfReach(err) {
			return fmt.Errorf("setting the mode of %q: %w", q, err)
		}
	}
	return damage
}

func (p *publication) applyPatch(c *cursor, q string, patch *patch) error {
	dir, err := p.staged.open(patchName)
	if err != nil {
		return err
	}
	source, _, err := openRegular(dir, patch.Name, unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer unix.Close(source)
	if dir, err = c.open(path.Dir(q)); err != nil {
		return err
	}
	fd, err := openWritable(dir, path.Base(q))
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	if err := unix.Ftruncate(fd, patch.Size); err != nil {
		return os.NewSyscallError("truncate", err)
	}
	reader := blockReader{fd: source, size: patch.Size, buffer: &p.buffer}
	for i, isChanged := range patch.Blocks {
		if !isChanged {
			continue
		}
		p.steps.Add(1)
		data, err := reader.read(int64(i))
		if err != nil {
			return err
		}
		if err := writeBlock(fd, int64(i)*blockSize, data); err != nil {
			return err
		}
	}
	return p.setAttributes(fd, q, patch.Attributes)
}

// openWritable opens a regular file for writing, and makes it writable if necessary.
func openWritable(dir int, name string) (int, error) {
	fd, st, err := openRegular(dir, name, unix.O_RDONLY)
	if err != nil {
		return -1, err
	}
	if st.mode&0o200 == 0 {
		err = os.NewSyscallError("chmod", unix.Fchmod(fd, st.mode&keptBits|0o200))
	}
	if unix.Close(fd); err != nil {
		return -1, err
	}
	fd, _, err = openRegular(dir, name, unix.O_WRONLY)
	return fd, err
}

func (c *replica) setAttributes(fd int, p string, a attributes) error {
	st, err := statAt(fd, "")
	if err != nil {
		return err
	}
	if a.HasGroup && a.Group != st.gid {
		if err := unix.Fchown(fd, -1, int(a.Group)); err == unix.EPERM || err == unix.EINVAL {
			c.notKept.set(p, ForeignGroup)
		} else if err != nil {
			return os.NewSyscallError("chown", err)
		}
	}
	// A directory that the administrator has given the set-group-ID bit keeps it unless its mode changes.
	if st.mode&keptBits != a.Mode&keptBits || st.isRegular() && st.mode&(unix.S_ISUID|unix.S_ISGID) != 0 {
		if err := unix.Fchmod(fd, a.Mode&keptBits); err != nil {
			return os.NewSyscallError("chmod", err)
		}
	}
	if st.isDir() {
		return nil
	}

	// This is futimens(3), which the package unix lacks.
	times := [2]unix.Timespec{{Nsec: unix.UTIME_OMIT}, unix.NsecToTimespec(a.Time)}
	if _, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, uintptr(fd), 0, uintptr(unsafe.Pointer(&times)), 0, 0, 0); errno != 0 {
		return os.NewSyscallError("futimens", errno)
	}
	return nil
}
