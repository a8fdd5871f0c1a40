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
	scanInterval      = time.Minute // between two looks
	maxDetailedFiles  = 20          // files of a group of which the values are asked for
	maxFilesInWarning = 3           // files in a warning
	// failedScanThreshold is how many looks in a row must fail for a warning: a new WAR takes its time, and so does a failover.
	failedScanThreshold = 3
	// readTimeout is longer than another node waits for an answer.
	readTimeout = 15 * time.Second
)

// Request asks a node for its files of a group.
type Request struct {
	Group string `json:"group"`
	File  string `json:"file,omitempty"` // asks for the values in this one
}

// Response has the Sums, or the Parts if the Question names a file.
type Response struct {
	Checksums
	Entries []Entry `json:"parts,omitempty"`
}

// Config of a Guard. All fields are required.
type Config struct {
	Node     string
	Owner    func(group string) string // now; empty: none
	Query    func(ctx context.Context, node string, q Request) (Response, error)
	OnChange func() // Warnings have changed
}

// Detector compares the files of this node with those of the owners.
type Detector struct {
	cfg Config

	scanLock chan struct{} // a lock whose wait can be given up: full during a look
	mu       sync.Mutex
	groups   map[string][]Files
	readers  map[string]*reader
	failures map[string]scanFailure // by group
	previous []Difference           // by the look before the newest one
	latest   []Difference
}

// scanFailure is a series of looks that have not compared the files of a group.
type scanFailure struct {
	count int
	why   string
}

// New returns a Guard that has nothing to compare.
func New(c Config) *Detector { return &Detector{cfg: c, scanLock: make(chan struct{}, 1)} }

// Configure sets the files by group.
func (g *Detector) Configure(groups map[string][]Files) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.groups, g.readers, g.failures = groups, map[string]*reader{}, nil
	for name := range groups { // order-free: fills another map
		g.readers[name] = &reader{guard: fsutil.NewHangGuard()}
	}
}

// HasFiles reports whether there is anything to compare on this node.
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

// Loop looks at intervals.
func (g *Detector) Loop(ctx context.Context) { g.loop(ctx, scanInterval) }

func (g *Detector) loop(ctx context.Context, interval time.Duration) {
	for clock.Sleep(ctx, interval) {
		g.Scan(ctx)
	}
}

// Scan compares now. What it has not compared when ctx ends is returned as such, and changes no warning.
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

// HandleRequest answers another node, which asks again later if that takes too long.
func (g *Detector) HandleRequest(ctx context.Context, req Request) Response {
	sums := g.readChecksums(ctx, req.Group)
	if req.File == "" {
		return Response{Checksums: sums}
	}
	if sums.Files[req.File] == absent { // only what the configuration names is shown
		return Response{}
	}
	return Response{Entries: g.readEntries(ctx, req.Group, req.File)}
}

// readChecksums reads until ctx ends, but returns when its patience does.
func (g *Detector) readChecksums(ctx context.Context, group string) Checksums {
	wait, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	files, r := g.lookupGroup(group)
	if r == nil {
		return Checksums{}
	}
	return r.read(ctx, wait, files)
}

// readEntries are the values in a file; nil: it is no text, or cannot be read now.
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

// Warnings are what administrators must do: one for each group. What only one look has seen may be a deployment in
// progress.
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
