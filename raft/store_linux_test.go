package raft

import (
	"strings"
	"syscall"
	"testing"
)

// The supervisor restarts the agent once there is space, so the message must not advise a manual start.
func TestFullDiskAdvice(t *testing.T) {
	err := (&store{path: "raft.db"}).wrapIOError("saving", syscall.ENOSPC)
	if want := "(the disk is full; had resumes when you have freed some space)"; !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
