// This file warns before the disk of a node is full: the agent ends when it cannot store a decision, so its groups
// would move for a reason that nobody saw coming. It also says when the disk does not answer at all.

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

const (
	every = 10 * time.Second
	low   = 200 << 20 // bytes, or
	share = 20        // a part of the file system, whichever is less
	few   = 100       // files for which there is room: each start of a process needs one

	checkFile = "disk-check"
	patience  = 3 * time.Second // for one small write
)

// Disk observes the file system of the data directory.
type Disk struct {
	Dir  string // required
	News func() // required: Warnings have changed
	// Needed is a file in Dir without which the next agent does not start. This one has it open. Empty: none.
	Needed string

	found atomic.Pointer[finding]
}

// finding is the result of one check. The zero value is that of a disk that works.
type finding struct {
	warning string
	out     bool
}

// out is the finding about a disk that stores nothing; why is the first half of the sentence.
func out(why string) finding { return finding{why + " nothing can be decided for this node", true} }

// Loop asks at intervals. A disk that hangs stops only this loop.
func (d *Disk) Loop(ctx context.Context) { d.loop(ctx, d.ask) }

func (d *Disk) loop(ctx context.Context, ask func() finding) {
	for {
		asked := make(chan finding, 1)
		go func() { asked <- ask() }() // cannot be interrupted, so nothing can join it
		hangs := time.After(patience)
		for waits := true; waits; {
			select {
			case now := <-asked:
				waits = false
				d.warn(now)
			case <-hangs:
				d.warn(out("the disk where " + d.Dir + " is does not answer:"))
			case <-ctx.Done():
				return
			}
		}
		if !clock.Sleep(ctx, every) {
			return
		}
	}
}

func (d *Disk) warn(now finding) {
	old := d.newest()
	if d.found.Store(&now); (old.warning == "") != (now.warning == "") || old.out != now.out {
		d.News()
	}
}

func (d *Disk) newest() finding { return *cmp.Or(d.found.Load(), &finding{}) }

// ask writes to the disk. In a quiet cluster nothing else writes, and the next decision may be the failover that
// needs this node.
func (d *Disk) ask() finding {
	f, refused := os.Create(filepath.Join(d.Dir, checkFile))
	if refused == nil {
		_, err := f.WriteString("had writes this to find out whether the disk answers\n")
		refused = cmp.Or(err, f.Sync(), f.Close())
	}
	file := filepath.Join(d.Dir, d.Needed)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return finding{warning: file + " was deleted, so had will not start there again: while one more voter may " +
			"fail, move its groups away, stop had, and run `hactl node rejoin`"}
	}
	if refused == nil || errors.Is(refused, syscall.ENOSPC) { // on a full disk the store has its reserve
		return finding{warning: look(d.Dir)}
	}
	return out(fmt.Sprintf("the disk cannot be written (%v); until it is repaired", refused))
}

// Full reports that hardly any room is left where dir is: had itself needs that.
func Full(dir string) bool {
	return look(dir) != ""
}

func look(dir string) string {
	free, total, files, err := room(dir)
	if err != nil {
		return ""
	}
	return judge(dir, free, total, files)
}

// Warnings are what administrators must do about the disk.
func (d *Disk) Warnings() []string {
	if w := d.newest().warning; w != "" {
		return []string{w}
	}
	return nil
}

// Out reports that the disk hangs, or refuses to be written.
func (d *Disk) Out() bool { return d.newest().out }

// judge returns the warning for that many bytes, and files that can be made; empty: there is room.
func judge(dir string, free, total, files uint64) string {
	if files < few {
		return fmt.Sprintf("%s: only %d more files can be made where %s is (`df -i`); delete some: without a file no "+
			"process of the cluster starts there", cluster.DiskFull, files, dir)
	}
	if free >= low || free >= total/share {
		return ""
	}
	return fmt.Sprintf("%s: %d MB are free where %s is; free some space: the agent ends when it can store nothing, and "+
		"its groups move", cluster.DiskFull, free>>20, dir)
}
