package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// A Mount is a line of /proc/PID/mountinfo. See proc_pid_mountinfo(5).
type Mount struct {
	ID, Parent  string
	Device      string
	Root        string // the directory of the file system that appears at Point
	Point       string
	FSType      string
	Source      string
	IsReadOnly  bool
	IsSubvolume bool // Root is a Btrfs subvolume, which is not a bind mount.
}

// networkTypes are the file systems that can wait for another machine. Access to an autofs directory would mount one.
var networkTypes = strings.Fields(`nfs nfs4 cifs smb3 ceph gfs2 ocfs2 lustre gpfs afs virtiofs 9p autofs fuse`)

// NetworkType returns the type of a network file system, or "" for a local one and for the root file system, on which this
// process itself depends. It omits the subtype of a FUSE mount, which any user can choose.
func (m Mount) NetworkType() string {
	if kind, _, _ := strings.Cut(m.FSType, "."); slices.Contains(networkTypes, kind) && m.Point != "/" {
		return kind
	}
	return ""
}

// ReadMounts returns the mounts that a Linux process sees. It fails if their table has more than maxBytes, because a service
// can create any number of mounts in a user namespace. It does not access the mounted file systems.
func ReadMounts(pid, maxBytes int) ([]Mount, error) {
	file, err := os.Open(fmt.Sprintf("/proc/%d/mountinfo", pid))
	if err != nil {
		return nil, err
	}
	defer file.Close()

	text, err := io.ReadAll(io.LimitReader(file, int64(maxBytes)+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, errors.New("the mount table is too large")
	}
	return ParseMounts(string(text)), nil
}

var mountUnescaper = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// ParseMounts parses a mount table and skips malformed lines. Package procfs would reject the whole table for one option
// that contains a space.
func ParseMounts(text string) (table []Mount) {
	for line := range strings.SplitSeq(text, "\n") {
		before, after, _ := strings.Cut(line, " - ")
		own, system := strings.Split(before, " "), strings.SplitN(after, " ", 3)
		if len(own) < 6 || len(system) < 3 {
			continue
		}

		table = append(table, Mount{
			ID:          own[0],
			Parent:      own[1],
			Device:      own[2],
			Root:        mountUnescaper.Replace(own[3]),
			Point:       mountUnescaper.Replace(own[4]),
			FSType:      system[0],
			Source:      system[1],
			IsReadOnly:  slices.Contains(strings.Split(own[5], ","), "ro"),
			IsSubvolume: slices.Contains(strings.Split(system[2], ","), "subvol="+own[3]),
		})
	}
	return table
}
