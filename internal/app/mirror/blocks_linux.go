package mirror

import (
	"bytes"
	"io"
	"os"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

const (
	blockSize = 64 << 10
	// For a file of largeSize or more, it is worth a round trip to get the checksums of the copy.
	largeSize = 1 << 20
	// A file above maxPatchSize is always sent whole, because its checksums would take too much memory.
	maxPatchSize = 128 << 30
)

var zeros [blockSize]byte

func countBlocks(size int64) int64 { return (size + blockSize - 1) / blockSize }

func isZero(data []byte) bool { return bytes.Equal(data, zeros[:len(data)]) }

// checksum is never 0, which stands for an unknown block. Each connection has a random seed, so that whoever uploads a
// file cannot know which blocks collide.
func checksum(seed uint64, data []byte) uint64 {
	var d xxhash.Digest
	d.ResetWithSeed(seed)
	d.Write(data)
	return max(d.Sum64(), 1)
}

// A blockReader reads the blocks of a file in ascending order, without reading its holes.
type blockReader struct {
	fd       int
	size     int64
	buffer   *[blockSize]byte
	nextData int64 // The bytes from the last block up to here are a hole.
}

// read returns io.ErrUnexpectedEOF if the file has shrunk. The result is valid until the buffer is used again.
func (r *blockReader) read(index int64) ([]byte, error) {
	offset := index * blockSize
	data := r.buffer[:min(blockSize, r.size-offset)]
	if offset+int64(len(data)) <= r.nextData {
		return zeros[:len(data)], nil
	}
	for done := 0; done < len(data); {
		n, err := unix.Pread(r.fd, data[done:], offset+int64(done))
		if err != nil {
			return nil, os.NewSyscallError("read", err)
		} else if n == 0 {
			return nil, io.ErrUnexpectedEOF
		}
		done += n
	}
	if isZero(data) {
		if next, err := unix.Seek(r.fd, offset, unix.SEEK_DATA); err == nil {
			r.nextData = next
		} else if err == unix.ENXIO {
			r.nextData = r.size
		}
	}
	return data, nil
}

// sumFile returns one checksum for a whole regular file, or 0 if it cannot be read.
func sumFile(dir int, name string, seed uint64, buffer *[blockSize]byte) uint64 {
	fd, st, err := openRegular(dir, name, unix.O_RDONLY)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	reader, sum := blockReader{fd: fd, size: st.size, buffer: buffer}, seed|1
	for i := range countBlocks(st.size) {
		data, err := reader.read(i)
		if err != nil {
			return 0
		}
		sum = checksum(sum, data)
	}
	return sum
}

// writeBlock stores a block within the size of a file. A block of zeros becomes a hole.
func writeBlock(fd int, offset int64, data []byte) error {
	if isZero(data) {
		err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, blockSize)
		if err != unix.EOPNOTSUPP {
			return os.NewSyscallError("fallocate", err)
		}
	}
	for len(data) > 0 {
		n, err := unix.Pwrite(fd, data, offset)
		if err != nil {
			return os.NewSyscallError("write", err)
		}
		data, offset = data[n:], offset+int64(n)
	}
	return nil
}
