package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/guard/supervisor"
)

var errLocked = errors.New("locked")

// lockNode ensures that no other had process uses the runtime directory or the data directory of a node. The kernel
// releases the locks when the process exits.
func lockNode(cfg config.Node) (unlock func() error, err error) {
	unlockRuntime, err := lockRuntimeDir(cfg.Socket)
	if err != nil {
		return nil, err
	}
	data, err := lockFile(filepath.Join(cfg.DataDir, "had.lock"))
	if errors.Is(err, errLocked) {
		return nil, errors.Join(fmt.Errorf("had is already running on this node with the data directory %s. "+
			"Nothing was changed. Stop the other agent first: %s", cfg.DataDir, text.StopCommand("had")), unlockRuntime())
	}
	if err != nil {
		// The supervisor must start even if the disk is missing or broken, to enforce the previous agent's lease. The
		// agent reports the disk problem.
		return unlockRuntime, nil
	}
	return func() error { return errors.Join(data.Close(), unlockRuntime()) }, nil
}

// lockRuntimeDir locks the lease file, which all sockets in one directory share. A second supervisor would take that
// lease for its predecessor's, see no renewal, and kill the running services.
func lockRuntimeDir(socket string) (unlock func() error, err error) {
	path := supervisor.LeaseFilePath(socket) + ".lock"
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := lockFile(path)
	if errors.Is(err, errLocked) {
		pid, _ := os.ReadFile(path + ".pid")
		return nil, fmt.Errorf("had is already running on this node%s. Nothing was changed. "+
			"To check the agent, run `hactl status`. "+
			"To stop it, run `%s`", pidSuffix(strings.TrimSpace(string(pid))), text.StopCommand("had"))
	}
	if err != nil {
		return nil, fmt.Errorf("checking for another had on this node: %w", err)
	}
	os.WriteFile(path+".pid", []byte(fmt.Sprintln(os.Getpid())), 0o644) // The PID is only used in the message above.
	return f.Close, nil
}

func pidSuffix(pid string) string {
	if pid == "" {
		return ""
	}
	return " (process " + pid + ")"
}
