package drift

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

// historyFile is the content of Config.HistoryFile. Its loss is safe: differences then have no known order.
type historyFile struct {
	Version int                 `json:"version,omitempty"` // see InventoryVersion
	Parser  int                 `json:"parser,omitempty"`  // see parserVersion
	Groups  map[string]*history `json:"groups"`
}

// LoadHistory reads what the previous process has recorded. Call it before any other method. previous is the
// state that the previous process has left.
func (det *Detector) LoadHistory(previous cluster.State) {
	installation.LoadChecksums(det.cfg.ChecksumFile)

	var stored historyFile
	text, err := os.ReadFile(det.cfg.HistoryFile)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}

	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		det.cfg.Log.Warn("failed to load the history of the compared files", "file", det.cfg.HistoryFile, "err", err)
		return
	}

	det.mu.Lock()
	defer det.mu.Unlock()
	for name, h := range stored.Groups {
		if h != nil {
			det.histories[name] = h
		}
	}

	if info, err := os.Stat(det.cfg.HistoryFile); err == nil && stored.Parser < parserVersion {
		for _, h := range det.histories {
			h.markEarlierSums(info.ModTime())
		}
	}

	// The version that wrote the file compared fewer files, and may have no history for a group.
	if stored.Version < InventoryVersion {
		for name := range previous.Groups {
			det.histories[name] = cmp.Or(det.histories[name], &history{})
			det.histories[name].IsUpgraded = true
		}
	}
}

// saveHistories writes the history after each change until ctx ends. No comparison waits for the disk.
func (det *Detector) saveHistories(ctx context.Context) {
	hasFailed := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-det.historyUpdated:
		}

		err := det.saveHistory(hasFailed)
		if err != nil && !hasFailed {
			det.cfg.Log.Warn("failed to save the history of the compared files; it will be retried", "err", err)
		}
		hasFailed = err != nil
		if err := installation.SaveChecksums(det.cfg.ChecksumFile); err != nil {
			det.cfg.Log.Debug("failed to save the checksums of the compared files", "err", err) // That only costs time.
		}
	}
}

// saveHistory writes the history if it has changed, or if force is set.
func (det *Detector) saveHistory(force bool) error {
	det.mu.Lock()
	isNeeded := force
	for _, h := range det.histories {
		isNeeded = isNeeded || h.isDirty
		h.isDirty = false
	}
	if !isNeeded {
		det.mu.Unlock()
		return nil
	}
	text, err := json.Marshal(historyFile{Version: InventoryVersion, Parser: parserVersion, Groups: det.histories})
	det.mu.Unlock()

	if err != nil {
		return err
	}
	return fsutil.WritePrivateFile(det.cfg.HistoryFile, text)
}
