package raft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	hraft "github.com/hashicorp/raft"
)

func encodeUint64(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func encodeBounds(first, last uint64) []byte {
	return append(encodeUint64(first), encodeUint64(last)...)
}

func checksum(k, v []byte) uint32 { return crc32.Update(crc32.Checksum(k, castagnoli), castagnoli, v) }

// addChecksum returns v prefixed with the CRC-32C of k and v.
func addChecksum(k, v []byte) []byte {
	sum := checksum(k, v)
	return append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(v)), sum), v...)
}

// verifyChecksum checks a value from addChecksum and returns it without the checksum.
func verifyChecksum(k, b []byte) ([]byte, error) {
	//safeguard:store-checksum-ignored
	if len(b) < 4 || binary.BigEndian.Uint32(b) != checksum(k, b[4:]) {
		return nil, fmt.Errorf("value %q: %w", k, errChecksum)
	}
	return b[4:], nil
}

// A stored entry is a big-endian header that starts with the term, followed by the extensions and the data. The key is
// the entry's index.
const (
	typeOffset          = 8
	timeOffset          = 9 // Unix nanoseconds, or 0
	extensionsLenOffset = 17
	entryHeaderSize     = 21
)

// encodeEntry returns the stored form of an entry, including its checksum.
func encodeEntry(k []byte, l *hraft.Log) []byte {
	b := make([]byte, 0, entryHeaderSize+len(l.Extensions)+len(l.Data))
	b = binary.BigEndian.AppendUint64(b, l.Term)
	b = append(b, byte(l.Type))
	var at uint64
	if !l.AppendedAt.IsZero() {
		at = uint64(l.AppendedAt.UnixNano())
	}
	b = binary.BigEndian.AppendUint64(b, at)
	b = binary.BigEndian.AppendUint32(b, uint32(len(l.Extensions)))
	b = append(append(b, l.Extensions...), l.Data...)
	return addChecksum(k, b)
}

func decodeEntry(k, v []byte, l *hraft.Log) error {
	b, err := verifyChecksum(k, v)
	if err != nil {
		return fmt.Errorf("entry %d: %w", binary.BigEndian.Uint64(k), errChecksum)
	}
	if len(b) < entryHeaderSize ||
		uint64(len(b)-entryHeaderSize) < uint64(binary.BigEndian.Uint32(b[extensionsLenOffset:])) {
		return fmt.Errorf("entry %d is too short", binary.BigEndian.Uint64(k))
	}
	ext := int(binary.BigEndian.Uint32(b[extensionsLenOffset:]))
	*l = hraft.Log{Index: binary.BigEndian.Uint64(k), Term: binary.BigEndian.Uint64(b), Type: hraft.LogType(b[typeOffset])}
	if at := binary.BigEndian.Uint64(b[timeOffset:]); at != 0 {
		l.AppendedAt = time.Unix(0, int64(at))
	}
	if ext > 0 {
		l.Extensions = bytes.Clone(b[entryHeaderSize : entryHeaderSize+ext])
	}
	l.Data = bytes.Clone(b[entryHeaderSize+ext:])
	return nil
}
