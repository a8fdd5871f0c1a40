package deployer

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/resources/driver"
)

const (
	archiveInterval = 10 * time.Second
	// archiveTimeout limits how long a failover waits for a member whose agent has just started.
	archiveTimeout = 30 * time.Second

	// These limits protect the heartbeats, because the service's user can add applications.
	maxArchives          = 32
	maxContextPathLength = 80
)

// An ArchiveWatcher finds out which versions of its applications this member has, for the groups that have a
// cluster.Migration. It is safe for concurrent use.
type ArchiveWatcher struct {
	cfg      Config
	requests chan struct{}

	guard fsutil.HangGuard

	refreshing sync.Mutex // keeps an older result from replacing a newer one

	mu      sync.Mutex
	reports map[string]cluster.ArchiveReport // by group; replaced as a whole
}

// An archiveFile is the file from which an application is loaded.
type archiveFile struct {
	cluster.Archive
	path  string
	info  fs.FileInfo
	files servicefs.FS
}

func newArchiveWatcher(cfg Config) *ArchiveWatcher {
	return &ArchiveWatcher{cfg: cfg, requests: make(chan struct{}, 1), guard: fsutil.NewHangGuard()}
}

// Reports returns the latest results by group, and requests those that are missing. It does not block.
func (w *ArchiveWatcher) Reports(st *cluster.State) map[string]cluster.ArchiveReport {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range st.Policy.Groups {
		if !w.reports[g.Name].IsChecked && len(st.MigratedResources(g.Name)) > 0 {
			clock.Wake(w.requests)
		}
	}
	return w.reports
}

// Run keeps the results current until ctx is canceled.
func (w *ArchiveWatcher) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.requests:
		case <-time.After(archiveInterval):
		}
		w.refresh(ctx)
	}
}

func (w *ArchiveWatcher) refresh(ctx context.Context) {
	w.refreshing.Lock()
	defer w.refreshing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()

	st := w.cfg.State()
	reports := map[string]cluster.ArchiveReport{}
	for _, g := range st.Policy.Groups {
		if resources := st.MigratedResources(g.Name); len(resources) > 0 {
			reports[g.Name] = w.checkGroup(ctx, g, resources)
		}
	}

	if !maps.EqualFunc(reports, w.reports, cluster.ArchiveReport.Equal) {
		w.mu.Lock()
		w.reports = reports
		w.mu.Unlock()
		w.cfg.Wake()
	}
}

// checkGroup returns the report on a group. The caller holds refreshing.
func (w *ArchiveWatcher) checkGroup(ctx context.Context, g cluster.GroupPolicy, resources []string) cluster.ArchiveReport {
	report := cluster.ArchiveReport{IsChecked: true}
	for _, resource := range resources {
		if _, exists := g.Resource(resource); !exists {
			continue
		}

		files, err := w.read(ctx, g.Name, resource)
		switch {
		case errors.Is(err, errNoSpec): // An agent that has just started may not have loaded its configuration yet.
			return cluster.ArchiveReport{}
		case err != nil: // The last result stands. Without a result, nothing is known against the member.
			return cluster.ArchiveReport{IsChecked: true, Loaded: w.reports[g.Name].Loaded}
		}
		for _, f := range files {
			report.Loaded = append(report.Loaded, f.Archive)
		}
	}
	return report
}

var errNoSpec = errors.New("the resource is not configured on this node")

// read returns the readable archives of a resource. It returns when ctx ends, even if a file system hangs.
func (w *ArchiveWatcher) read(ctx context.Context, group, resource string) ([]archiveFile, error) {
	spec, found := w.cfg.Spec(group, resource)
	if !found {
		return nil, errNoSpec
	}

	type outcome struct {
		files []archiveFile
		err   error
	}
	o, err := fsutil.RunGuarded(ctx, w.guard, func() outcome {
		in, err := driver.DescribeInstallation(ctx, spec)
		return outcome{hashArchives(ctx, in), err}
	})
	return o.files, errors.Join(err, o.err)
}

func hashArchives(ctx context.Context, in installation.Installation) (all []archiveFile) {
	for _, app := range in.Applications {
		if app.Form == installation.FormDirectory || len(all) == maxArchives || ctx.Err() != nil {
			continue
		}
		info, statErr := in.Files.Stat(app.Source)
		sum, err := installation.Checksum(ctx, in.Files, app.Source)
		if statErr == nil && err == nil {
			archive := cluster.Archive{ContextPath: text.Abbreviate(app.ContextPath, maxContextPathLength), SHA256: sum}
			all = append(all, archiveFile{Archive: archive, path: app.Source, info: info, files: in.Files})
		}
	}
	return all
}

// findReplaced returns the archives that the changes of a deployment replace on this member.
func (w *ArchiveWatcher) findReplaced(ctx context.Context, d cluster.Deployment, changes []deploy.Change) (replaced []cluster.Archive) {
	files, err := w.read(ctx, d.Group, d.Resource)
	if err != nil {
		w.cfg.Log.Warn("failed to identify the version that a deployment replaces", "group", d.Group, "resource", d.Resource, "err", err)
	}
	for _, f := range files {
		if slices.ContainsFunc(changes, f.isReplacedBy) {
			replaced = append(replaced, f.Archive)
		}
	}
	return replaced
}

// isReplacedBy also recognizes an archive behind a link, and shop##2.war as the successor of shop##1.war.
func (f archiveFile) isReplacedBy(c deploy.Change) bool {
	withoutVersion := func(path string) string {
		name, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(path), ".war"), "##")
		return name
	}
	if c.IsApplication && withoutVersion(c.Path) == withoutVersion(f.path) {
		return true
	}
	info, err := f.files.Stat(c.Path)
	return err == nil && os.SameFile(info, f.info)
}
