//go:build integration

package proc

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// A container may create threaded cgroups. That must not keep its processes from being listed and killed.
func TestCgroupWithThreadedChildIsListed(t *testing.T) {
	dir, err := NewCgroup("threaded-" + strconv.Itoa(os.Getpid()))
	if err != nil {
		t.Skip("needs a writable cgroup version 2 hierarchy: ", err)
	}
	defer RemoveCgroup(dir)
	child := filepath.Join(dir, "threads")
	if err := os.Mkdir(child, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := writeCgroupFile(child, "cgroup.type", "threaded"); err != nil {
		t.Fatal(err)
	}

	if _, err := CgroupProcesses(dir); err != nil {
		t.Error(err)
	}
}
