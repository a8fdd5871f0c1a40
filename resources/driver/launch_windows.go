package driver

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"hacluster/internal/proc"
)

// stopSignal is not used: Windows has only Ctrl+C.
func stopSignal(string) (syscall.Signal, error) { return syscall.SIGTERM, nil }

func describe(st *os.ProcessState) string { return fmt.Sprintf(proc.ExitStatus+" %d", st.ExitCode()) }

func startIn(cmd *exec.Cmd, r *Record) error { return r.Family().Start(cmd) }

// startAlone starts a command that is killed with all that it has started when its context ends. Call end after Wait.
func startAlone(cmd *exec.Cmd) (end func(), err error) { return proc.StartIsolated(cmd) }
