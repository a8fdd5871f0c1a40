package mirror

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	// recordFile has two slots, which are overwritten in turn. A record can thus change on a full disk, and a crash damages only
	// the newer slot. A slot has a CRC-32 of its remainder, which is JSON that is padded with spaces.
	recordFile     = "record"
	slotBytes      = 8 << 10
	recordFormat   = 1
	tokenAttribute = "user.had"
)

// A record is the content of a slot. The zero value means that the directory has none.
type record struct {
	Format   int    `json:"format"`
	Sequence uint64 `json:"sequence"` // counts the writes
	Node     string `json:"node"`     // A disk that was cloned from the other member has no record of this one.
	Token    string `json:"token"`    // must equal tokenAttribute of the directory
	cluster.MirrorRecord

	// Work names the current work directory. An earlier one is kept for the files that were set aside there.
	Work string `json:"work"`
	// MayHavePlan is set from the start of a receiver until its last publication is known to be finished.
	MayHavePlan bool    `json:"may_have_plan,omitempty"`
	LastCut     lastCut `json:"last_cut,omitzero"`
	// WasOffline means that the group has been offline since LastCut, so that an administrator may have restored older files.
	WasOffline bool `json:"was_offline,omitempty"`
	// OwesFinalPass is set before a start, and lasts until this member has handed over with a final pass or has received a cut.
	// Without that pass, nothing has checked the other copy before it went live. Another program may have deleted a file there.
	OwesFinalPass bool `json:"owes_final_pass,omitempty"`
}

// lastCut describes the latest cut that a member has sent or published.
type lastCut struct {
	Times map[string]time.Time `json:"times"` // by node, each on the wall clock of that node
	// SenderBoot is the boot in which this member has sent the cut. It is empty on the receiver.
	SenderBoot string   `json:"sender_boot,omitempty"`
	LeftOut    []string `json:"left_out,omitempty"`

	// ID is label.ID on the receiver. On the sender, Offered is that of a later cut whose acknowledgment has not arrived.
	ID      string `json:"id,omitempty"`
	Offered string `json:"offered,omitempty"`
}

// isDeclaredAs reports whether the record belongs to the same cluster and declaration as another.
func (r record) isDeclaredAs(o cluster.MirrorRecord) bool {
	return r.Cluster == o.Cluster && r.Declaration == o.Declaration
}

// keepsAllDifferences reports whether every file that the next comparison sets aside is a lost file.
func (r record) keepsAllDifferences() bool { return r.WasOffline || r.OwesFinalPass }

// redeclare replaces a record of another cluster or declaration by first. The two members then have no common cut.
func (r *record) redeclare(first cluster.MirrorRecord) {
	if !r.isDeclaredAs(first) {
		r.MirrorRecord, r.LastCut = first, lastCut{}
	}
}

// dropWork makes the record forget what a receiver has left unfinished.
func (r *record) dropWork() {
	r.Work, r.MayHavePlan, r.LastCut = rand.Text()[:8], false, lastCut{}
}

// readRecord returns the record of a node for this directory.
func (p *place) readRecord(node string) (record, error) {
	token := make([]byte, 64)
	n, err := unix.Fgetxattr(int(p.dir.Fd()), tokenAttribute, token)
	switch {
	case errors.Is(err, unix.ENODATA), errors.Is(err, unix.ERANGE):
		return record{}, nil
	case errors.Is(err, unix.ENOTSUP):
		return record{}, newProblem(catalog.MirrorNoAttributes, "path", p.path)
	case err != nil:
		return record{}, fmt.Errorf("reading the attribute %s of %s: %w", tokenAttribute, p.path, err)
	}

	var content []byte
	home, err := p.openHome(false)
	if err == nil {
		defer home.Close()
		content, err = os.ReadFile(pathIn(home, recordFile))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return record{}, err
	}

	r := decodeRecord(content)
	if r.Format > recordFormat {
		return record{}, fmt.Errorf("a later version of had has written the record in %s", home.Name())
	}
	//safeguard:mirror-record-outlives-directory
	if r.Token != string(token[:n]) || r.Node != node {
		return record{}, nil
	}
	return r, nil
}

// decodeRecord returns the latest intact record in the content of recordFile.
func decodeRecord(content []byte) (latest record) {
	for slot := range slices.Chunk(content, slotBytes) {
		var r record
		isIntact := len(slot) == slotBytes && binary.BigEndian.Uint32(slot) == crc32.ChecksumIEEE(slot[crc32.Size:])
		if isIntact && json.Unmarshal(slot[crc32.Size:], &r) == nil && r.Sequence > latest.Sequence {
			latest = r
		}
	}
	return latest
}

// encode returns the content of a slot.
func (r record) encode() []byte {
	content, _ := json.Marshal(r) // The record is plain data.
	if len(content) > slotBytes-crc32.Size {
		r.LastCut = lastCut{} // It lists very many paths. Without it, the members only compare more.
		return r.encode()
	}
	return fillSlot(content)
}

func fillSlot(content []byte) []byte {
	content = append(content, bytes.Repeat([]byte(" "), slotBytes-crc32.Size-len(content))...)
	return append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(content)), content...)
}

// writeRecord flushes a record to the disk. A record without a token is new, and is first tied to the directory.
func (p *place) writeRecord(r *record) error {
	home, err := p.openHome(true)
	if err != nil {
		return err
	}
	defer home.Close()
	r.Format = recordFormat
	r.Sequence++

	if r.Token == "" {
		r.Token = rand.Text()
		r.dropWork()
		if err := errors.Join(unix.Fsetxattr(int(p.dir.Fd()), tokenAttribute, []byte(r.Token), 0), p.dir.Sync()); err != nil {
			return fmt.Errorf("setting the attribute %s of %s: %w", tokenAttribute, p.path, err)
		}
		return fsutil.WritePrivateFile(pathIn(home, recordFile), bytes.Repeat(r.encode(), 2))
	}

	file, err := os.OpenFile(pathIn(home, recordFile), os.O_WRONLY|unix.O_DSYNC, 0)
	if err == nil {
		_, err = file.WriteAt(r.encode(), int64(r.Sequence%2)*slotBytes)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("storing the record in %s: %w", home.Name(), err)
	}
	return nil
}
