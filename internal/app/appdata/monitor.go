package appdata

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// The pause after a search is pauseFactor times its duration, within these limits.
const (
	pauseFactor = 1000
	minPause    = time.Minute
	maxPause    = 15 * time.Minute
)

// Config connects a Monitor to the agent.
type Config struct {
	File     string // Keeps the findings while the agent is stopped.
	Log      *slog.Logger
	Services func(ctx context.Context, group string) ([]Service, error) // Includes those that are stopped.
	OnChange func()
}

// storedFindings is the content of Config.File.
type storedFindings struct {
	Groups map[string][]Directory `json:"groups"`
}

// Monitor repeats the search for the groups of one member. Only a running service can be searched, so the monitor
// remembers each directory until it is declared or its data is gone.
type Monitor struct {
	cfg        Config
	configured chan struct{}
	guard      fsutil.HangGuard
	saved      map[string][]Directory // Protected by guard.

	mu       sync.Mutex // Never held during file access. The maps are replaced, not modified.
	declared map[string][]string
	found    map[string][]Directory
}

// NewMonitor returns a monitor that has the findings of the previous process.
func NewMonitor(cfg Config) *Monitor {
	var stored storedFindings
	content, err := os.ReadFile(cfg.File)
	if err == nil {
		err = json.Unmarshal(content, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Warn("failed to load the list of data directories", "file", cfg.File, "err", err)
	}
	return &Monitor{cfg: cfg, configured: make(chan struct{}, 1), guard: fsutil.NewHangGuard(), saved: stored.Groups, found: stored.Groups}
}

// Configure sets the groups to search, each with its declared directories.
func (m *Monitor) Configure(declared map[string][]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.declared = declared
	select {
	case m.configured <- struct{}{}:
	default:
	}
}

func (m *Monitor) snapshot() (declared map[string][]string, found map[string][]Directory) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.declared, m.found
}

// Run searches after each change of the configuration, and periodically, until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var next <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.configured:
		case <-next:
		}
		began := time.Now()
		m.Refresh(ctx)
		next = time.After(min(max(pauseFactor*time.Since(began), minPause), maxPause))
	}
}

// Refresh searches now. If ctx ends first, Refresh returns and the search continues.
func (m *Monitor) Refresh(ctx context.Context) {
	_, _ = fsutil.RunGuarded(ctx, m.guard, func() struct{} { // After a timeout, the previous findings stay valid.
		m.searchGroups(context.WithoutCancel(ctx))
		return struct{}{}
	})
}

func (m *Monitor) searchGroups(ctx context.Context) {
	declared, previous := m.snapshot()
	if declared == nil {
		return // The configuration is not loaded yet.
	}
	found := map[string][]Directory{}
	for group := range declared {
		if dirs := m.searchGroup(ctx, group, declared[group], previous[group]); len(dirs) > 0 {
			found[group] = dirs
		}
	}

	m.mu.Lock()
	m.found = found
	m.mu.Unlock()
	if !maps.EqualFunc(found, previous, slices.Equal) {
		m.cfg.OnChange()
	}

	if maps.EqualFunc(found, m.saved, slices.Equal) {
		return
	}
	content, _ := json.Marshal(storedFindings{Groups: found}) // The findings are plain data.
	if err := fsutil.WritePrivateFile(m.cfg.File, content); err != nil {
		m.cfg.Log.Warn("failed to save the list of data directories; it will be retried", "err", err)
		return
	}
	m.saved = found
}

func (m *Monitor) searchGroup(ctx context.Context, group string, declared []string, previous []Directory) []Directory {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	services, err := m.cfg.Services(ctx, group)
	if err != nil {
		m.cfg.Log.Debug("failed to search for data", "group", group, "err", err)
		return previous
	}

	result := search(ctx, services, declared)
	isStopped := slices.ContainsFunc(services, func(s Service) bool { return len(s.PIDs) == 0 })
	for _, dir := range recheck(services, declared, previous, !isStopped && !result.IsIncomplete) {
		result.add(dir)
	}
	return result.Directories
}

// Found returns the paths of all findings of a group. It does not block.
func (m *Monitor) Found(group string) (paths []string) {
	_, found := m.snapshot()
	for _, dir := range found[group] {
		paths = append(paths, dir.Path)
	}
	return paths
}

// Undeclared returns the directories of a group that prevent a planned move. It does not block.
func (m *Monitor) Undeclared(group string) (dirs []cluster.UndeclaredDir) {
	declared, found := m.snapshot()
	for _, dir := range found[group] {
		if dir.PreventsMove() && !Covers(declared[group], dir.Path) {
			dirs = append(dirs, cluster.UndeclaredDir{Path: dir.Path, Quoted: text.QuotePath(dir.Path), Example: dir.ExamplePath(),
				IsUnpacked: dir.IsUnpacked})
		}
	}
	return dirs
}

// Conditions returns a condition for each group that has undeclared directories. It does not block.
func (m *Monitor) Conditions() (all []incident.Condition) {
	declared, found := m.snapshot()
	for _, group := range slices.Sorted(maps.Keys(found)) {
		if _, exists := declared[group]; !exists {
			continue
		}

		var local, unpacked, network, examples []string
		for _, dir := range found[group] {
			switch {
			case Covers(declared[group], dir.Path):
				continue
			case dir.NetworkFS != "":
				network = append(network, dir.Path)
			default:
				local = append(local, dir.Path)
			}
			if dir.Example != "" {
				examples = append(examples, dir.ExamplePath())
			}
			if dir.IsUnpacked {
				unpacked = append(unpacked, dir.Path)
			}
		}
		if len(local)+len(network) > 0 {
			all = append(all, incident.New(catalog.DataUndeclared, incident.Subject{Group: group},
				"local", local, "unpacked", unpacked, "network", network, "examples", examples))
		}
	}
	return all
}
