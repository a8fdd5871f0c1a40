package servicefs

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

// The agent has a high priority and one thread for Go code. A thread with a lower priority would hold up the heartbeats, so
// a separate helper does the hashing.
const (
	hashingPurpose = "hashing"
	hashingNice    = 10
	// hashingTimeout allows for a busy machine and a slow disk.
	hashingTimeout = time.Minute
	// minDelegatedBytes is the amount of content that is worth a process of its own.
	minDelegatedBytes = 1 << 20
	// maxDigestMessage limits a request and its reply, in bytes.
	maxDigestMessage = 64 << 10
)

// The reply to these operations is one byte, which is replyOK or an errno, and then data.
const (
	opStamps   operation = 100 + iota // The request has the directory and the names, separated by NUL. The reply has Descriptions.
	opContents                        // The same, with the CRC32.
	opHash                            // The request has a sectionHeader and the state of the hash. The reply has the new state.
)

type sectionHeader struct {
	Offset, Length int64
	Algorithm      Algorithm
}

// Describe describes up to MaxBatchFiles files, whose names are relative to dir. contentBytes is their expected total size
// if the caller needs their CRC32, and otherwise negative.
func (f FS) Describe(ctx context.Context, dir string, names []string, contentBytes int64) ([]Description, error) {
	op, request := opContents, dir+"\x00"+strings.Join(names, "\x00")
	if contentBytes < 0 {
		op = opStamps
	}
	switch {
	case len(names) == 0:
		return nil, nil
	case len(request) >= maxDigestMessage && len(names) == 1:
		return []Description{{State: Missing}}, nil
	case len(request) >= maxDigestMessage:
		first, err := f.Describe(ctx, dir, names[:len(names)/2], contentBytes)
		if err != nil {
			return nil, err
		}
		second, err := f.Describe(ctx, dir, names[len(names)/2:], contentBytes)
		return append(first, second...), err
	}

	root, err := fsutil.OpenAt(unix.AT_FDCWD, "/", unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer unix.Close(root)
	as := f.always
	if as == nil { // The account that would open an entry of the directory opens all of them.
		var fd int
		if fd, as, err = f.performAsRoot(opStat, root, filepath.Join(dir, names[0])); err == nil {
			unix.Close(fd)
		}
	}
	reply, err := runDigest(as, contentBytes, op, root, []byte(request))
	if err != nil {
		return nil, &os.PathError{Op: "read", Path: dir, Err: err}
	}
	if len(reply) != len(names)*descriptionBytes {
		return nil, errBadMessage
	}
	all := make([]Description, len(names))
	for i := range all {
		all[i] = decodeDescription(reply[i*descriptionBytes:])
	}
	return all, ctx.Err()
}

// hashSection needs no account, because the file is open already.
func hashSection(_ context.Context, sum resumableHash, algorithm Algorithm, file *os.File, offset, length int64) error {
	state, stateErr := sum.MarshalBinary()
	header, headerErr := binary.Append(nil, binary.NativeEndian, sectionHeader{offset, length, algorithm})
	if err := errors.Join(stateErr, headerErr); err != nil {
		return err
	}
	state, err := runDigest(nil, length, opHash, int(file.Fd()), append(header, state...))
	if err != nil {
		return &os.PathError{Op: "read", Path: file.Name(), Err: err}
	}
	return sum.UnmarshalBinary(state)
}

// runDigest performs an operation as an account, which is nil for that of this process.
func runDigest(as *account, contentBytes int64, op operation, fd int, request []byte) ([]byte, error) {
	timeout := callTimeout
	switch {
	case contentBytes >= minDelegatedBytes:
		hasher := account{UID: os.Geteuid()}
		if as != nil {
			hasher = *as
		}
		hasher.Purpose, as, timeout = hashingPurpose, &hasher, hashingTimeout
	case as == nil:
		return performDigest(op, fd, request, refuseForeignLink)
	}

	reply, unexpected, err := helperFor(*as).roundTrip(append([]byte{byte(op)}, request...), "a checksum", fd, maxDigestMessage, timeout)
	switch {
	case err != nil:
		return nil, err
	case unexpected >= 0:
		unix.Close(unexpected)
		return nil, errBadMessage
	case reply[0] != replyOK:
		return nil, unix.Errno(reply[0])
	}
	return reply[1:], nil
}

// refuseForeignLink is the check of a process that has the IDs of the agent.
func refuseForeignLink(step fsutil.Step) error {
	if step.Entry == nil {
		return nil
	}
	return fsutil.RefuseForeignLink(step.Dir, step.Entry)
}

// answerDigest returns the helper's reply to one of the operations of this file.
func answerDigest(request []byte, fd int, check func(fsutil.Step) error) []byte {
	data, err := performDigest(operation(request[0]), fd, request[1:], check)
	if err == nil {
		return append([]byte{replyOK}, data...)
	}
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return []byte{byte(errno)}
	}
	return []byte{byte(unix.EIO)}
}

// performDigest carries out an operation with the permissions of this process. fd is the root directory or the hashed file.
func performDigest(op operation, fd int, request []byte, check func(fsutil.Step) error) (reply []byte, _ error) {
	if op == opHash {
		return continueHash(fd, request)
	}

	// Without the directory, all its files are missing or denied.
	names := strings.Split(string(request), "\x00")
	dirPath, names := names[0], names[1:]
	dir, dirErr := fsutil.Walk(fd, dirPath, check)
	if dirErr == nil {
		defer unix.Close(dir)
	}

	var buffer []byte
	if op == opContents {
		buffer = make([]byte, 64<<10)
	}
	describe := func(name string) (Description, error) {
		if dirErr != nil {
			return describeFailure(dirErr)
		}
		if op == opStamps {
			return describeStamp(dir, name)
		}
		file, err := perform(opRead, fd, filepath.Join(dirPath, name), check)
		if err != nil {
			return describeFailure(err)
		}
		return describeContent(os.NewFile(uintptr(file), name), buffer)
	}

	reply = make([]byte, 0, len(names)*descriptionBytes)
	for _, name := range names {
		d, err := describe(name)
		if err != nil {
			return nil, err
		}
		reply = appendDescription(reply, d)
	}
	return reply, nil
}

// describeStamp takes one system call, like find(1). The kernel may follow links, because nothing is opened.
func describeStamp(dir int, name string) (Description, error) {
	var file unix.Stat_t
	err := unix.Fstatat(dir, name, &file, 0)
	for errors.Is(err, unix.EINTR) {
		err = unix.Fstatat(dir, name, &file, 0)
	}
	switch {
	case errors.Is(err, unix.ENAMETOOLONG), err == nil && file.Mode&unix.S_IFMT != unix.S_IFREG:
		return Description{State: Missing}, nil
	case err != nil:
		return describeFailure(err)
	}
	return Description{Stamp: fsutil.Stamp{Inode: file.Ino, Size: file.Size, Modified: file.Mtim.Nano(), Changed: file.Ctim.Nano()}}, nil
}

func continueHash(fd int, request []byte) ([]byte, error) {
	var section sectionHeader
	rest := bytes.NewBuffer(request)
	if err := binary.Read(rest, binary.NativeEndian, &section); err != nil {
		return nil, err
	}
	sum := section.Algorithm.newHash()
	if err := sum.UnmarshalBinary(rest.Bytes()); err != nil {
		return nil, err
	}
	if _, err := io.Copy(sum, io.NewSectionReader(descriptor(fd), section.Offset, section.Length)); err != nil {
		return nil, err
	}
	return sum.MarshalBinary()
}

// descriptor reads a file that its caller closes.
type descriptor int

// ReadAt implements io.ReaderAt.
func (fd descriptor) ReadAt(p []byte, offset int64) (int, error) {
	n, err := unix.Pread(int(fd), p, offset)
	for errors.Is(err, unix.EINTR) {
		n, err = unix.Pread(int(fd), p, offset)
	}
	if err == nil && n == 0 {
		err = io.EOF
	}
	return max(n, 0), err
}

// A Description is sent as five words. Reflection would take longer than the system calls.
const descriptionBytes = 5 * 8

func appendDescription(b []byte, d Description) []byte {
	for _, word := range [...]uint64{d.Stamp.Inode, uint64(d.Stamp.Size), uint64(d.Stamp.Modified), uint64(d.Stamp.Changed),
		uint64(d.State)<<32 | uint64(d.CRC32)} {
		b = binary.NativeEndian.AppendUint64(b, word)
	}
	return b
}

func decodeDescription(b []byte) Description {
	word := func(i int) uint64 { return binary.NativeEndian.Uint64(b[8*i:]) }
	return Description{State: FileState(word(4) >> 32), CRC32: uint32(word(4)),
		Stamp: fsutil.Stamp{Inode: word(0), Size: int64(word(1)), Modified: int64(word(2)), Changed: int64(word(3))}}
}
