package drift

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/fsutil"
)

const (
	scanInterval      = time.Minute
	maxDetailedFiles  = 20 // The number of files in a group that are compared value by value.
	maxFilesInWarning = 3
	// failedScanThreshold is the number of consecutive failed scans that causes a warning. Single failures
	// are normal while a new WAR file is hashed or during a failover.
	failedScanThreshold = 3
	// readTimeout limits the wait for the file system. It exceeds the time that a peer waits for a response.
	readTimeout = 15 * time.Second
)

// Request queries a node for the checksums of a group's files.
type Request struct {
	Group string `json:"group"`
	File  string `json:"file,omitempty"` // If set, the entries of this file are requested instead.
}

// Response holds the checksums, or the entries if the Request names a file.
type Response struct {
	Checksums
	Entries []Entry `json:"parts,omitempty"`
}

// Config configures a Detector. All fields are required.
type Config struct {
	Node     string
	Owner    func(group string) string // now; empty: none
	Query    func(ctx context.Context, node string, q Request) (Response, error)
	OnChange func() // Warnings have changed
}

// Detector compares this node's files with those on each group's owner.
type Detector struct {
	cfg Config

	scanLock chan struct{} // Full during a scan. Unlike with a mutex, waiting can be canceled.
	mu       sync.Mutex
	groups   map[string][]Files
	readers  map[string]*reader
	failures map[string]scanFailure // By group.
	previous []Difference           // The result of the scan before the latest.
	latest   []Difference
}

// scanFailure counts the consecutive scans that could not compare a group.
type scanFailure struct {
	count int
	why   string
}

// New returns a Detector without any files. See Configure.
func New(c Config) *Detector { return &Detector{cfg: c, scanLock: make(chan struct{}, 1)} }

// Configure sets the files to compare, by group, and discards cached checksums.
func (g *Detector) Configure(groups map[string][]Files) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.groups, g.readers, g.failures = groups, map[string]*reader{}, nil
	for name := range groups { // order-free: fills another map
		g.readers[name] = &reader{guard: fsutil.NewHangGuard()}
	}
}

// HasFiles reports whether any files are configured on this node.
func (g *Detector) HasFiles() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.groups) > 0
}

func (g *Detector) lookupGroup(group string) ([]Files, *reader) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.groups[group], g.readers[group]
}

// Loop scans periodically until ctx is canceled.
func (g *Detector) Loop(ctx context.Context) { g.loop(ctx, scanInterval) }

func (g *Detector) loop(ctx context.Context, interval time.Duration) {
	for clock.Sleep(ctx, interval) {
		g.Scan(ctx)
	}
}

// Scan compares all groups and updates the warnings. If ctx ends first, the remaining groups are returned as
// NotCompared and the warnings stay unchanged.
func (g *Detector) Scan(ctx context.Context) []Difference {
	select {
	case g.scanLock <- struct{}{}:
		defer func() { <-g.scanLock }()
	case <-ctx.Done():
		return []Difference{{Node: g.cfg.Node, Kind: NotCompared, Why: fsutil.ErrTimeout.Error()}}
	}
	g.mu.Lock()
	names := slices.Sorted(maps.Keys(g.groups))
	g.mu.Unlock()
	all := []Difference{}
	for _, group := range names {
		all = append(all, g.Compare(ctx, group)...)
	}
	if ctx.Err() != nil {
		return all
	}
	old := g.Warnings()
	g.mu.Lock()
	g.recordScan(all)
	g.mu.Unlock()
	if !slices.Equal(old, g.Warnings()) {
		g.cfg.OnChange()
	}
	return all
}

// recordScan takes the result of a look. What differed in a group that could not be compared is likely to differ still. The
// caller holds mu.
func (g *Detector) recordScan(all []Difference) {
	series, found := map[string]scanFailure{}, slices.Clone(all)
	for _, d := range all {
		if d.Kind == NotCompared {
			series[d.Group] = scanFailure{g.failures[d.Group].count + 1, d.Why}
		}
	}
	for _, d := range g.latest {
		if _, kept := series[d.Group]; kept && d.Kind != NotCompared && slices.ContainsFunc(g.previous, d.sameFile) {
			found = append(found, d)
		}
	}
	g.previous, g.latest, g.failures = g.latest, found, series
}

// Compare compares one group with its owner now, and changes no warning.
func (g *Detector) Compare(ctx context.Context, group string) (all []Difference) {
	files, _ := g.lookupGroup(group)
	owner := g.cfg.Owner(group)
	if len(files) == 0 || owner == "" || owner == g.cfg.Node {
		return nil
	}
	there, err := g.cfg.Query(ctx, owner, Request{Group: group})
	here, why := g.readChecksums(ctx, group), ""
	switch {
	case here.Error != "":
		why = here.Error
	case err != nil:
		why = fmt.Sprintf("%s does not answer: %v", owner, err)
	case there.Error != "":
		why = fmt.Sprintf("on %s: %s", owner, there.Error)
	case here.Files == nil, there.Files == nil: // here: it has just changed
		why = owner + " follows another configuration"
	}
	if why != "" {
		return []Difference{{Group: group, Node: g.cfg.Node, Owner: owner, Kind: NotCompared, Why: why}}
	}
	var differ []Selector
	required := false
	for _, f := range files {
		differ, required = append(differ, f.Differ...), required || f.Require
	}
	for i, d := range compareChecksums(here, there.Checksums) {
		d.Group, d.Node, d.Owner, d.Required = group, g.cfg.Node, owner, required && d.Kind != Nowhere
		if d.Kind != Changed || i >= maxDetailedFiles {
			all = append(all, d)
			continue
		}
		mine := g.readEntries(ctx, group, d.File)
		if theirs, err := g.cfg.Query(ctx, owner, Request{Group: group, File: d.File}); err == nil && mine != nil &&
			theirs.Entries != nil {
			all = append(all, compareEntries(d, mine, theirs.Entries, differ)...)
		} else {
			all = append(all, d)
		}
	}
	return all
}

// HandleRequest responds to another node. If reading takes too long, that node retries in its next scan.
func (g *Detector) HandleRequest(ctx context.Context, req Request) Response {
	sums := g.readChecksums(ctx, req.Group)
	if req.File == "" {
		return Response{Checksums: sums}
	}
	if sums.Files[req.File] == absent { // Never disclose a file that is not configured.
		return Response{}
	}
	return Response{Entries: g.readEntries(ctx, req.Group, req.File)}
}

// readChecksums returns the checksums of a group's files. It gives up after readTimeout, but reading
// continues in the background until ctx ends.
func (g *Detector) readChecksums(ctx context.Context, group string) Checksums {
	wait, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	files, r := g.lookupGroup(group)
	if r == nil {
		return Checksums{}
	}
	return r.read(ctx, wait, files)
}

// readEntries returns the entries of a file, or nil if it is not text or cannot be read now.
func (g *Detector) readEntries(ctx context.Context, group, file string) []Entry {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, r := g.lookupGroup(group)
	if r == nil {
		return nil
	}
	all, _ := fsutil.RunGuarded(ctx, r.guard, func() (all []Entry) {
		real, err := filepath.EvalSymlinks(file)
		if err != nil {
			return nil
		}
		if isProperties(file) { // read as properties, the lines of a key would be shown as the names of values
			file = real
		}
		if text, private, err := readText(real); err == nil {
			all, _ = parseEntries(file, text, private)
		}
		return all
	})
	return all
}

// Warnings describes the groups whose files differ or cannot be compared. A difference counts only after two
// consecutive scans, because one scan may catch a deployment in progress.
func (g *Detector) Warnings() (all []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, group := range slices.Sorted(maps.Keys(g.groups)) {
		var names []string
		owner := ""
		for _, d := range g.latest {
			if d.Group != group || d.Kind == NotCompared || !slices.ContainsFunc(g.previous, d.sameFile) {
				continue
			}
			owner = d.Owner
			if name := d.File; !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		if u := g.failures[group]; u.count >= failedScanThreshold {
			all = append(all, fmt.Sprintf("the files of group %s are not compared: %s", group, u.why))
		}
		if len(names) == 0 {
			continue
		}
		more := ""
		if len(names) > maxFilesInWarning {
			more = fmt.Sprintf(" and %d more", len(names)-maxFilesInWarning)
			names = names[:maxFilesInWarning]
		}
		all = append(all, fmt.Sprintf("files of group %s differ from those on %s: %s%s; `hactl drift diff` shows the values",
			group, owner, strings.Join(names, ", "), more))
	}
	return all
}
