package mirror

import (
	"fmt"
	"math/rand/v2"
	"os"
	"time"
)

const (
	// replacedDirectory has the set-aside files that are not lost. It has the same layout as LostDirectory.
	replacedDirectory = "replaced"
	replacedLifetime  = 30 * 24 * time.Hour
)

// newAsideName returns the name of the directory for the files that one publication sets aside.
func newAsideName() string {
	return fmt.Sprintf("%s-%08x", time.Now().UTC().Format("20060102T150405Z"), rand.Uint32())
}

// removeReplaced removes the set-aside files that are not lost, if they have at least the given age.
func (c *replica) removeReplaced(age time.Duration) error {
	return forEachChild(c.work, replacedDirectory, func(dir int, name string) error {
		st, err := statAt(dir, name)
		if err != nil || age > 0 && time.Since(time.Unix(0, st.mtime)) < age {
			return err
		}
		c.isFlushing.Store(true) // It may take as long.
		defer c.isFlushing.Store(false)
		return removeAll(dir, name)
	})
}

// ListLost describes the lost files in a work directory. It only reads names and sizes, and follows no link.
func ListLost(work *os.File) (Lost, error) {
	var lost Lost
	var visit func(parent int, name, p string) error
	visit = func(parent int, name, p string) error {
		return forEachChild(parent, name, func(dir int, name string) error {
			st, err := statAt(dir, name)
			child := join(p, name)
			if err != nil || !st.exists() {
				return err
			}
			// The service's user can nest directories without end.
			if st.isDir() && len(child) < 2*maxPath {
				return visit(dir, name, child)
			}
			lost.Count++
			lost.Bytes += st.size
			if len(lost.Paths) < maxNamed {
				lost.Paths = append(lost.Paths, child)
			}
			return nil
		})
	}
	err := visit(int(work.Fd()), LostDirectory, ".")
	return lost, err
}
