package drift

import (
	"context"
	"time"

	"hacluster/internal/app/installation"
)

// Equal files are not enough on a hot standby. If an administrator repeats an edit of server.xml there and forgets the
// restart, a move takes users back to the previous setting.

// startTolerance covers the resolution of the start time of a process. No JVM reads its files that early.
const startTolerance = 100 * time.Millisecond

// A Process is the running instance of a service. It is zero for a stopped service.
type Process struct {
	PID       int
	StartedAt time.Time // by this member's wall clock
	// ReloadedAt is when the oldest of the other processes began. Apache replaces all its workers when it reloads.
	ReloadedAt time.Time
}

// LoadState says whether a running service uses a file. It is empty unless the service reads the file only at its start.
type LoadState string

const (
	Loaded        LoadState = "loaded"
	AwaitsRestart LoadState = "awaits-restart"
)

// startContent is the content that a file had when a process started. It is recorded when that file changes.
type startContent struct {
	PID int    `json:"pid"`
	Sum string `json:"sum,omitempty"`
}

// markStartFiles assigns each running service to the files that it reads only at its start.
func (det *Detector) markStartFiles(group string, local *reading) error {
	ctx, cancel := context.WithTimeout(det.cfg.Ctx, readTimeout)
	defer cancel()
	local.processes = map[string]Process{}
	for _, in := range local.installations {
		process, err := det.cfg.FindProcess(ctx, group, in.Resource)
		if err != nil {
			return err
		}
		if in.Kind != installation.Apache {
			process.ReloadedAt = time.Time{}
		}
		local.processes[in.Resource] = process

		for key, file := range local.Files {
			if process.PID != 0 && !file.IsPackaged && in.NeedsRestartAfterChange(local.path(key)) {
				file.readBy = process
				local.Files[key] = file
			}
		}
		for _, app := range in.Applications {
			key := local.keyOf(in, app.Source)
			if file := local.Files[key]; file.readBy.PID != 0 && app.NeedsRestart && installation.HasUnpackedCurrentWAR(in.Files, app) {
				file.isDeployed = true
				local.Files[key] = file
			}
		}
	}
	return nil
}

// findStartContent returns what the running service still uses after a file has changed.
func (old record) findStartContent(file File) startContent {
	switch process := file.readBy; {
	case process.PID == 0, file.changeTime.Before(process.StartedAt.Add(startTolerance)):
		return startContent{}
	case old.AtStart.PID == process.PID:
		return old.AtStart
	default:
		return startContent{PID: process.PID, Sum: old.Sum}
	}
}

func (r record) findLoadState(file File) LoadState {
	switch {
	case file.readBy.PID == 0:
		return ""
	//safeguard:files-equal-but-not-loaded
	case r.AtStart.PID == file.readBy.PID && r.AtStart.Sum != file.Sum:
		return AwaitsRestart
	}
	return Loaded
}
