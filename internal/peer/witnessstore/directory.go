package witnessstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"hacluster/internal/base/fsutil"
)

// maxBlockedCalls limits the threads that one unresponsive share can block.
const maxBlockedCalls = 16

// shareGuards maps the path of a share to its fsutil.HangGuard. Only administrators choose these paths.
var shareGuards sync.Map

// directory keeps each version of the value in a file whose name is the next number. Creating that name by a
// hard link is the compare-and-swap: it fails if the name exists, and the content is complete when the name
// appears. Old files are never deleted, because a delayed link to a deleted name would succeed.
type directory struct {
	path   string // the subdirectory of the share that belongs to the key
	guard  fsutil.HangGuard
	latest atomic.Uint64               // the number at which the next read starts, or 0 if it must list the files
	link   func(from, to string) error // os.Link, except in tests
}

func openDirectory(location Location, key string) (backend, error) {
	if !filepath.IsAbs(location.Path) {
		return nil, fmt.Errorf("%s is not an absolute path on this node", location.Path)
	}
	guard, _ := shareGuards.LoadOrStore(location.Path, make(fsutil.HangGuard, maxBlockedCalls))
	return &directory{path: filepath.Join(location.Path, key), guard: guard.(fsutil.HangGuard), link: os.Link}, nil
}

// fileVersion includes a hash of the value, so a version never matches a file of a directory that was emptied
// and filled again.
func fileVersion(number uint64, value []byte) Version {
	hash := sha256.Sum256(value)
	return Version(fmt.Sprintf("%d-%x", number, hash[:16]))
}

func (d *directory) Read(ctx context.Context) ([]byte, Version, error) {
	file, err := d.runGuarded(ctx, func() (numberedFile, error) { return d.readLatest(ctx) })
	if err != nil {
		return nil, "", err
	}
	return file.value, fileVersion(file.number, file.value), nil
}

func (d *directory) Swap(ctx context.Context, old Version, value []byte) (Version, error) {
	if len(value) > MaxValueSize {
		return "", errTooLarge
	}
	value = bytes.Clone(value) // The write can outlive this call.
	file, err := d.runGuarded(ctx, func() (numberedFile, error) { return d.writeNext(ctx, old, value) })
	if err != nil {
		return "", err
	}
	return fileVersion(file.number, file.value), nil
}

func (d *directory) delete(ctx context.Context) error {
	_, err := d.runGuarded(ctx, func() (numberedFile, error) { return numberedFile{}, d.removeFiles() })
	return err
}

// removeFiles deletes the oldest file first. In another order, an outdated version would appear to be current for a
// moment, and a write from that version could succeed.
func (d *directory) removeFiles() error {
	dir, err := os.Open(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	numbers, err := listNumbers(dir)
	dir.Close()
	if err != nil {
		return err
	}
	for _, number := range numbers {
		if err := fsutil.Remove(d.fileName(number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.RemoveAll(d.path)
}

// numberedFile is one version of the value.
type numberedFile struct {
	number uint64
	value  []byte
}

// runGuarded runs an operation on the share, but stops waiting for it when ctx is done.
func (d *directory) runGuarded(ctx context.Context, operation func() (numberedFile, error)) (numberedFile, error) {
	type result struct {
		file numberedFile
		err  error
	}
	r, err := fsutil.RunGuarded(ctx, d.guard, func() result {
		file, err := operation()
		return result{file, err}
	})
	if err != nil {
		return numberedFile{}, fmt.Errorf("the file share did not respond: %w", ctx.Err())
	}
	return r.file, r.err
}

// readLatest returns the file with the highest number. To stay cheap when there are many files, it lists the
// directory only on the first call, or if the file that it read last has disappeared.
func (d *directory) readLatest(ctx context.Context) (numberedFile, error) {
	// Opening the directory makes an NFS client revalidate it, and forget that the next number did not exist.
	dir, err := os.Open(d.path)
	if err != nil {
		return numberedFile{}, markNotFound(err)
	}
	defer dir.Close()

	file, err := d.readFrom(ctx, d.latest.Load())
	if !errors.Is(err, ErrNotFound) {
		return file, err
	}
	number, err := highestNumber(dir)
	if err != nil {
		return numberedFile{}, err
	}
	return d.readFrom(ctx, number)
}

// readFrom returns the last of the consecutive files that begin with the given number.
func (d *directory) readFrom(ctx context.Context, number uint64) (numberedFile, error) {
	if number == 0 {
		return numberedFile{}, fmt.Errorf("%w: %s is empty", ErrNotFound, d.path)
	}
	for ; ctx.Err() == nil; number++ {
		d.latest.Store(number)
		_, err := os.Lstat(d.fileName(number + 1))
		if errors.Is(err, fs.ErrNotExist) {
			value, err := d.readFile(number)
			return numberedFile{number, value}, markNotFound(err)
		}
		if err != nil {
			return numberedFile{}, err
		}
	}
	return numberedFile{}, ctx.Err()
}

// writeNext creates the file that follows the version old.
func (d *directory) writeNext(ctx context.Context, old Version, value []byte) (numberedFile, error) {
	if old == "" {
		// Never create the share's own directory: it is missing only if the path is wrong.
		err := os.Mkdir(d.path, 0o755)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return numberedFile{}, err
		}
	}
	// The temporary file is written before old is verified. If the share is unmounted or emptied after the
	// verification, the link then fails for lack of its source.
	temporary := filepath.Join(d.path, "tmp-"+rand.Text())
	defer os.Remove(temporary)
	if err := writeAndFlush(temporary, value); err != nil {
		return numberedFile{}, markNotFound(err)
	}
	previous, err := d.verifyVersion(old)
	if err != nil {
		return numberedFile{}, err
	}
	if ctx.Err() != nil {
		return numberedFile{}, ctx.Err()
	}

	next := numberedFile{previous + 1, value}
	err = d.link(temporary, d.fileName(next.number))
	if errors.Is(err, fs.ErrExist) {
		err = d.verifyWinner(next)
	}
	if err != nil {
		return numberedFile{}, err
	}
	// The new name must survive a power failure of the file server. Flushing the file also commits its link
	// count, and with it the name, on journaling file systems. SMB has no request that flushes a directory.
	if err := flush(temporary); err != nil {
		return numberedFile{}, err
	}
	d.latest.Store(next.number)
	return next, nil
}

// verifyVersion returns the number of the file that has the given version, or 0 for the empty version.
func (d *directory) verifyVersion(version Version) (uint64, error) {
	if version == "" {
		return 0, d.verifyEmpty()
	}
	digits, _, _ := strings.Cut(string(version), "-")
	number, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return 0, ErrConflict
	}
	value, err := d.readFile(number)
	if err != nil {
		return 0, markNotFound(err)
	}
	if fileVersion(number, value) != version {
		return 0, ErrConflict
	}
	return number, nil
}

func (d *directory) verifyEmpty() error {
	dir, err := os.Open(d.path)
	if err != nil {
		return err
	}
	defer dir.Close()
	number, err := highestNumber(dir)
	if err == nil && number > 0 {
		return ErrConflict
	}
	return err
}

// verifyWinner returns ErrConflict if an existing file was created by another writer. The file can also be the
// caller's own, because a client repeats a request whose response was lost (see link(2), BUGS).
func (d *directory) verifyWinner(own numberedFile) error {
	value, err := d.readFile(own.number)
	if err != nil {
		return err
	}
	if !bytes.Equal(value, own.value) {
		return ErrConflict
	}
	return nil
}

func (d *directory) fileName(number uint64) string {
	return filepath.Join(d.path, strconv.FormatUint(number, 10))
}

func (d *directory) readFile(number uint64) ([]byte, error) {
	f, err := fsutil.OpenRegular(d.fileName(number))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readValue(f)
}

// highestNumber returns the highest number among the file names in dir, or 0 if there is none.
func highestNumber(dir *os.File) (uint64, error) {
	numbers, err := listNumbers(dir)
	if len(numbers) == 0 {
		return 0, err
	}
	return numbers[len(numbers)-1], nil
}

// listNumbers returns the numbers among the file names in dir, in ascending order.
func listNumbers(dir *os.File) ([]uint64, error) {
	names, err := dir.Readdirnames(0)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, name := range names {
		if number, err := strconv.ParseUint(name, 10, 63); err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

func writeAndFlush(name string, value []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(value)
	return errors.Join(err, f.Sync(), f.Close())
}

func flush(name string) error {
	f, err := fsutil.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// markNotFound adds ErrNotFound to an error that reports a missing file.
func markNotFound(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrNotFound, err)
	}
	return err
}
