package raft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
)

// The layout of a bbolt file (go.etcd.io/bbolt, internal/common: page.go, meta.go, inode.go, bucket.go). Pages 0 and 1
// are the meta pages. The fields have these byte offsets:
//
//	page header:    0 ID, 8 flags, 10 element count, 12 overflow pages
//	meta:           0 magic, 4 version, 8 page size, 16 root, 32 freelist, 40 pages, 48 transaction, 56 checksum
//	branch element: 0 key position, 4 key size, 8 child page
//	leaf element:   0 flags, 4 key position, 8 key size, 12 value size
//	bucket:         0 root page, 8 sequence
//
// A key position is relative to its element, and a value follows its key.
const (
	boltMagic      = 0xED0CDAED
	boltVersion    = 2
	boltNoFreelist = ^uint64(0)

	pageHeaderSize = 16
	elementSize    = 16
	metaSize       = 64
	bucketSize     = 16

	flagBranch   = 0x01
	flagLeaf     = 0x02
	flagFreelist = 0x10

	leafBucket = 0x01 // marks a leaf element whose value is a bucket
	maxDepth   = 64
)

var errChecksum = errors.New("checksum does not match")

// checkBoltFile validates the structure of a bbolt file and returns the first problem. It must run before
// bbolt opens the file, because some damage makes bbolt crash the process with a panic or an access outside
// its memory map.
//
// Every page must be either free or reachable exactly once, and keys must be sorted. Both meta pages must be
// intact, or bbolt could silently fall back to the older one and lose a vote or an acknowledged entry.
func checkBoltFile(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	f := boltFile{data: b, order: binary.NativeEndian, seen: map[uint64]bool{}}
	m, err := f.readLatestMeta()
	if err != nil {
		return err
	}
	if err := f.checkTree(m.root, nil, nil, 0); err != nil {
		return err
	}
	return f.checkFreelist(m.freelist)
}

type boltFile struct {
	data     []byte
	order    binary.ByteOrder
	pageSize uint64
	pages    uint64 // high water mark
	seen     map[uint64]bool
}

type boltMeta struct{ pageSize, root, freelist, pages, tx uint64 }

// readLatestMeta validates both meta pages, returns the current one, and sets f.pageSize and f.pages from it.
func (f *boltFile) readLatestMeta() (boltMeta, error) {
	m0, err := f.readMeta(0)
	if err != nil {
		return m0, fmt.Errorf("first meta page: %w", err)
	}
	m1, err := f.readMeta(m0.pageSize)
	if err != nil {
		return m1, fmt.Errorf("second meta page: %w", err)
	}
	newest := m0
	if m1.tx > m0.tx {
		newest = m1
	}
	f.pageSize, f.pages = newest.pageSize, newest.pages
	consecutive := m0.tx+1 == m1.tx || m1.tx+1 == m0.tx
	validPageSize := 512 <= f.pageSize && f.pageSize <= 1<<20
	switch {
	case m0.pageSize != m1.pageSize || !consecutive:
		return newest, errors.New("the two meta pages are inconsistent")
	case !validPageSize || f.pages < 2 || f.pages > uint64(len(f.data))/f.pageSize:
		return newest, fmt.Errorf("the file is truncated: it has %d bytes, but should have %d pages of %d bytes",
			len(f.data), f.pages, f.pageSize)
	}
	return newest, nil
}

func (f *boltFile) readMeta(at uint64) (boltMeta, error) {
	if at > uint64(len(f.data)) || uint64(len(f.data))-at < pageHeaderSize+metaSize {
		return boltMeta{}, errors.New("the file is too short")
	}
	b := f.data[at+pageHeaderSize:][:metaSize]
	sum := fnv.New64a()
	sum.Write(b[:metaSize-8])
	if f.order.Uint32(b) != boltMagic || f.order.Uint32(b[4:]) != boltVersion || f.order.Uint64(b[56:]) != sum.Sum64() {
		return boltMeta{}, errChecksum
	}
	return boltMeta{pageSize: uint64(f.order.Uint32(b[8:])), root: f.order.Uint64(b[16:]),
		freelist: f.order.Uint64(b[32:]), pages: f.order.Uint64(b[40:]), tx: f.order.Uint64(b[48:])}, nil
}

// visitPage returns a page including its overflow pages, and marks them as seen.
func (f *boltFile) visitPage(id uint64) ([]byte, error) {
	if id < 2 || id >= f.pages {
		return nil, fmt.Errorf("page %d is outside the file", id)
	}
	b := f.data[id*f.pageSize:]
	overflow := uint64(f.order.Uint32(b[12:]))
	if f.order.Uint64(b) != id || overflow >= f.pages-id {
		return nil, fmt.Errorf("page %d has a damaged header", id)
	}
	for i := id; i <= id+overflow; i++ {
		if f.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		f.seen[i] = true
	}
	return b[:(overflow+1)*f.pageSize], nil
}

// checkTree checks a page and its descendants. All keys must be in [lo, hi), where nil means unbounded.
func (f *boltFile) checkTree(id uint64, lo, hi []byte, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("page %d is nested too deeply", id)
	}
	p, err := f.visitPage(id)
	if err != nil {
		return err
	}
	if err := f.checkElements(p, lo, hi, depth); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// checkElements checks the keys of a branch or leaf page, and then its children or values.
func (f *boltFile) checkElements(p, lo, hi []byte, depth int) error {
	flags, n := f.order.Uint16(p[8:]), int(f.order.Uint16(p[10:]))
	knownType := flags == flagBranch || flags == flagLeaf
	emptyBranch := flags == flagBranch && n == 0
	if !knownType || emptyBranch || len(p) < pageHeaderSize+n*elementSize {
		return errors.New("damaged header")
	}
	keys := make([][]byte, n)
	for i := range n {
		at := pageHeaderSize + i*elementSize
		pos, ksize := at+int(f.order.Uint32(p[at:])), int(f.order.Uint32(p[at+4:]))
		if flags == flagLeaf {
			pos, ksize = at+int(f.order.Uint32(p[at+4:])), int(f.order.Uint32(p[at+8:]))
		}
		if pos < pageHeaderSize+n*elementSize || pos > len(p) || ksize > len(p)-pos {
			return fmt.Errorf("element %d is outside the page", i)
		}
		keys[i] = p[pos : pos+ksize]
		unsorted := i > 0 && bytes.Compare(keys[i-1], keys[i]) >= 0
		belowRange := lo != nil && bytes.Compare(keys[i], lo) < 0
		aboveRange := hi != nil && bytes.Compare(keys[i], hi) >= 0
		if unsorted || belowRange || aboveRange {
			return fmt.Errorf("element %d is out of order", i)
		}
	}
	for i := range n {
		at := pageHeaderSize + i*elementSize
		var err error
		if flags == flagBranch {
			next := hi
			if i+1 < n {
				next = keys[i+1]
			}
			err = f.checkTree(f.order.Uint64(p[at+8:]), keys[i], next, depth+1)
		} else {
			err = f.checkLeafValue(p, at, keys[i], depth)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkLeafValue checks the value of the element at offset at in the leaf page p, and descends into it if it
// is a bucket.
func (f *boltFile) checkLeafValue(p []byte, at int, key []byte, depth int) error {
	flags := f.order.Uint32(p[at:])
	pos := at + int(f.order.Uint32(p[at+4:])) + len(key)
	vsize := int(f.order.Uint32(p[at+12:]))
	if flags&^leafBucket != 0 || vsize > len(p)-pos {
		return fmt.Errorf("the value of %q is outside the page", key)
	}
	if flags&leafBucket == 0 {
		return nil
	}
	v := p[pos : pos+vsize]
	if len(v) < bucketSize {
		return fmt.Errorf("bucket %q is too short", key)
	}
	if root := f.order.Uint64(v); root != 0 {
		return f.checkTree(root, nil, nil, depth+1)
	}
	if len(v) < bucketSize+pageHeaderSize || depth > maxDepth {
		return fmt.Errorf("bucket %q is too short", key)
	}
	return f.checkElements(v[bucketSize:], nil, nil, depth+1) // Small buckets are stored inline.
}

// checkFreelist checks that every page is either used or free. It must run after checkTree.
func (f *boltFile) checkFreelist(id uint64) error {
	if id == boltNoFreelist {
		return errors.New("the list of free pages is missing")
	}
	p, err := f.visitPage(id)
	if err != nil {
		return err
	}
	n, ids := uint64(f.order.Uint16(p[10:])), p[pageHeaderSize:]
	if n == 0xFFFF { // The count overflowed the header field and precedes the IDs.
		n, ids = f.order.Uint64(ids), ids[8:]
	}
	if f.order.Uint16(p[8:]) != flagFreelist || n > uint64(len(ids)/8) {
		return errors.New("the list of free pages is damaged")
	}
	for i := range n {
		free := f.order.Uint64(ids[i*8:])
		if free < 2 || free >= f.pages || f.seen[free] {
			return fmt.Errorf("page %d is both free and used", free)
		}
		f.seen[free] = true
	}
	for i := uint64(2); i < f.pages; i++ {
		if !f.seen[i] {
			return fmt.Errorf("page %d is neither free nor used", i)
		}
	}
	return nil
}
