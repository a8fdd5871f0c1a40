package runner

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// These suffixes name the files of a resource in the runtime directory, which a reboot empties.
const (
	neededSuffix     = ".needed" // the file exists while Machine.IsNeeded is true
	readyStartSuffix = ".up"     // the file holds the boot ID, and MachineConfig.ReadyStart as the time since boot
)

// handover is the state that a Runner inherits from the resource's previous Runner and saves for the next agent.
type handover struct {
	readyStart time.Time
	needed     bool
	pathPrefix string // path of the files without their suffix; empty if there is no runtime directory
}

// loadHandover combines what the instance has inherited in memory with what an earlier Runner has saved. It ignores
// errors: without the files, a service may get more time to start.
func loadHandover(spec resources.Spec, inst *reconcile.Instance) handover {
	h := handover{readyStart: inst.ReadyStart}
	if spec.RunDir == "" {
		return h
	}
	h.pathPrefix = filepath.Join(spec.RunDir, spec.Group, spec.Name)
	if inst.Added { // Any files belong to an earlier resource with the same name.
		_ = os.Remove(h.pathPrefix + neededSuffix)
		_ = os.Remove(h.pathPrefix + readyStartSuffix)
	}
	_, err := os.Lstat(h.pathPrefix + neededSuffix)
	h.needed = err == nil

	data, _ := os.ReadFile(h.pathPrefix + readyStartSuffix)
	value, sameBoot := strings.CutPrefix(string(data), clock.BootID()+" ")
	sinceBoot, err := time.ParseDuration(value)
	if err == nil && sameBoot && h.readyStart.IsZero() {
		h.readyStart = clock.FromBoot(sinceBoot)
	}
	return h
}

// saveNeeded creates or removes the marker file. It makes only one attempt for each change.
func (h *handover) saveNeeded(needed bool) error {
	if h.pathPrefix == "" || needed == h.needed {
		return nil
	}
	h.needed = needed
	if !needed {
		return os.RemoveAll(h.pathPrefix + neededSuffix)
	}
	return h.write(neededSuffix, "")
}

// saveReadyStart saves the start time of a run that has passed its probes. It ignores the zero time.
func (h *handover) saveReadyStart(start time.Time) error {
	if h.pathPrefix == "" || start.IsZero() {
		return nil
	}
	return h.write(readyStartSuffix, clock.BootID()+" "+clock.SinceBoot(start).String())
}

func (h *handover) write(suffix, content string) error {
	file := h.pathPrefix + suffix
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644))
}
