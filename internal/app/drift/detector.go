package drift

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

// maxDetailedFiles is the number of files, besides the configuration, that are compared value by value.
const maxDetailedFiles = 20

// Cluster gives a Detector access to the rest of the cluster.
type Cluster interface {
	// State returns the replicated state, and whether it has reached the end of this node's log.
	State() (st cluster.State, isCaughtUp bool)
	// Destinations returns the files and directories that an upload changes on this member.
	Destinations(upload string) []string
	// QueryFiles calls HandleRequest on another node.
	QueryFiles(ctx context.Context, node string, req Request) (Response, error)
}

// Config configures a Detector. All fields are required.
type Config struct {
	// Ctx ends when the agent stops. Hashing outlives the request that began it, so that the next request finds the result.
	Ctx          context.Context
	Node         string
	Log          *slog.Logger
	HistoryFile  string
	ChecksumFile string // see installation.SaveChecksums
	Cluster      Cluster
	// FileSystem returns the access to the files of a group, which depends on the users of its services.
	FileSystem func(ctx context.Context, group string) (servicefs.FS, error)
	// Installations returns the software of a group's services. It may block on a hung file system.
	Installations func(ctx context.Context, group string) ([]installation.Installation, error)
	// ListUncompared returns the applications of a group that its installations do not cover.
	ListUncompared func(ctx context.Context, group string, found []installation.Installation) ([]Omission, error)
	// FoundData returns the directories in which the services of a group were found to keep data.
	FoundData func(group string) []string
	// FindProcess returns the running instance of a service.
	FindProcess func(ctx context.Context, group, resource string) (Process, error)
	// Mounts returns the mount table of this member.
	Mounts func() ([]proc.Mount, error)
	// NodeNames returns the names and addresses of the members. Values may differ in them.
	NodeNames func() []string
	OnChange  func() // Called when the result of Conditions or FileReport may have changed.
}

// Detector compares this member's files with those of the other members. It is safe for concurrent use.
type Detector struct {
	cfg            Config
	historyUpdated chan struct{}
	groupsDue      chan struct{}

	mu            sync.Mutex // It is never held during I/O.
	configVersion uint64
	groups        map[string]*group
	histories     map[string]*history
	comparisons   uint64    // how many have begun
	observedAt    time.Time // of the latest ObserveServices, with its monotonic reading
}

// group holds the settings and results of one group. Detector.mu protects all but the reader.
type group struct {
	name, node string
	reader     *reader
	tables     []Files
	// hasFiles means that there are tables, or that the latest reading has found an installation.
	hasFiles bool

	owner        string
	occasion     occasion
	isDue        bool                          // The occasion has changed, and no comparison has begun yet.
	isUrgent     bool                          // That comparison must not wait for settleDelay.
	results      map[string]result             // by member
	waiting      map[string]waitingComparisons // by member
	queues       map[string]*comparisonQueue   // by member
	member       cluster.MemberCondition
	comparedAt   time.Time // when the observation last caused a comparison
	checkedFiles int       // in the unpacked applications, at the latest reading

	hasNewApplication map[string]bool // by resource
	updatedPrograms   []string        // see cluster.FileReport
}

// New returns a Detector without any files. See Configure.
func New(c Config) *Detector {
	return &Detector{cfg: c, historyUpdated: make(chan struct{}, 1), groupsDue: make(chan struct{}, 1),
		groups: map[string]*group{}, histories: map[string]*history{}}
}

// Configure sets the [[group.files]] tables of a configuration version, by group. A group without any is listed so that
// its installations are compared.
func (det *Detector) Configure(version uint64, groups map[string][]Files) {
	det.mu.Lock()
	defer det.mu.Unlock()
	det.configVersion = version
	for name := range det.groups {
		if _, isKept := groups[name]; !isKept {
			delete(det.groups, name)
			delete(det.histories, name)
		}
	}
	for name, tables := range groups {
		g := det.groups[name]
		if g == nil {
			g = &group{name: name, node: det.cfg.Node, reader: &reader{guard: fsutil.NewHangGuard()},
				results: map[string]result{}, waiting: map[string]waitingComparisons{}, queues: map[string]*comparisonQueue{}}
			det.groups[name] = g
		}
		g.tables, g.hasFiles = tables, g.hasFiles || len(tables) > 0
	}
}

// HasFiles reports whether this node has any files to compare.
func (det *Detector) HasFiles() bool { return slices.ContainsFunc(det.listGroups(), det.hasFiles) }

func (det *Detector) hasFiles(g *group) bool {
	det.mu.Lock()
	defer det.mu.Unlock()
	return g.hasFiles
}

func (det *Detector) listGroups() []*group {
	det.mu.Lock()
	defer det.mu.Unlock()
	return slices.SortedFunc(maps.Values(det.groups), func(a, b *group) int { return cmp.Compare(a.name, b.name) })
}

func (det *Detector) findGroup(name string) *group {
	det.mu.Lock()
	defer det.mu.Unlock()
	return det.groups[name]
}

// findFiles returns the access to the configured files of a group, and its installations.
func (det *Detector) findFiles(group string) (servicefs.FS, []installation.Installation, error) {
	ctx, cancel := context.WithTimeout(det.cfg.Ctx, readTimeout)
	defer cancel()
	files, err := det.cfg.FileSystem(ctx, group)
	if err != nil {
		return files, nil, err
	}
	installations, err := det.cfg.Installations(ctx, group)
	return files, installations, err
}

func (det *Detector) listUncompared(group string, found []installation.Installation) ([]Omission, error) {
	ctx, cancel := context.WithTimeout(det.cfg.Ctx, readTimeout)
	defer cancel()
	return det.cfg.ListUncompared(ctx, group, found)
}

// listReplaced returns the paths that the running deployment changes on this member.
func (det *Detector) listReplaced(st cluster.State) []string {
	if d := st.RunningDeployment(); d != nil {
		return det.cfg.Cluster.Destinations(d.Upload)
	}
	return nil
}

// readFiles reads this member's files and records their changes. If remote is not nil, its revisions become known.
func (det *Detector) readFiles(ctx context.Context, g *group, remote *Inventory, patience time.Duration) (*reading, error) {
	return useReader(ctx, g, patience, func() (_ *reading, err error) {
		before, isCaughtUp := det.cfg.Cluster.State()
		if !isCaughtUp {
			return nil, errNotConfigured
		}
		defer func() { g.reader.meter.end(err) }()
		det.mu.Lock()
		tables, version := g.tables, det.configVersion
		det.mu.Unlock()

		files, installations, err := det.findFiles(g.name)
		if err != nil {
			return nil, temporaryError{err}
		}
		g.reader.foundData = det.cfg.FoundData(g.name)
		local, err := g.reader.read(det.cfg.Ctx, files, tables, installations)
		if err != nil {
			return nil, temporaryError{err}
		}
		mounts, err := det.cfg.Mounts() // The reading may have triggered an automount.
		if err != nil {
			return nil, temporaryError{err}
		}
		local.addMounts(mounts)
		if remote != nil {
			local.findUnnamed(det.cfg.Ctx, remote)
		}
		uncompared, err := det.listUncompared(g.name, installations)
		if err != nil {
			return nil, temporaryError{err}
		}
		for _, o := range uncompared {
			local.noteOmission(o.Path, o.Why)
		}
		if err := det.markStartFiles(g.name, local); err != nil {
			return nil, temporaryError{err}
		}

		// A deployment may have begun or ended during the reading.
		after, _ := det.cfg.Cluster.State()
		local.ConfigVersion = version
		local.markReplaced(slices.Concat(det.listReplaced(before), det.listReplaced(after)), det.listRecordedKeys(g), remote)
		local.mayMove = after.RunningDeployment().MayMoveGroup()

		det.mu.Lock()
		defer det.mu.Unlock()
		g.hasFiles, g.checkedFiles = len(local.Sources) > 0, local.checkedFiles
		if !g.hasFiles {
			return local, nil
		}
		h := cmp.Or(det.histories[g.name], &history{})
		det.histories[g.name] = h
		h.update(local, after.Groups[g.name].Owner == det.cfg.Node)
		if remote != nil && remote.ConfigVersion == version {
			h.learn(local, remote, len(det.listPeers(&after, g.name)) == 1)
		}
		h.judgeFiles(local, time.Now().Round(0))
		g.hasNewApplication = h.findNewApplications(local, remote)
		g.updatedPrograms = h.noteVersions(local)
		local.Member = g.member
		clock.Wake(det.historyUpdated)
		return local, nil
	})
}

func (det *Detector) listRecordedKeys(g *group) []string {
	det.mu.Lock()
	defer det.mu.Unlock()
	if h := det.histories[g.name]; h != nil {
		return slices.Collect(maps.Keys(h.Files))
	}
	return nil
}

// compareWith compares the files of a group with those of another member.
func (det *Detector) compareWith(ctx context.Context, g *group, peer string, patience time.Duration) (Report, error) {
	if !det.hasFiles(g) {
		if local, err := det.readFiles(ctx, g, nil, patience); err != nil {
			return Report{}, err
		} else if len(local.Sources) == 0 {
			return Report{Omitted: local.Omitted}, nil
		}
	}

	// The order matters: see history.learn.
	remote, remoteErr := det.queryInventory(ctx, g.name, peer, patience)
	local, err := det.readFiles(ctx, g, remote.Inventory, patience)
	if err := combineErrors(err, remoteErr); err != nil {
		return Report{}, err
	}
	if remote.Inventory.ConfigVersion != local.ConfigVersion {
		return Report{}, temporaryError{fmt.Errorf("%s uses a different configuration version", peer)}
	}

	report := compareVersions(local.versions, remote.Versions)
	versions := slices.Clone(report.Differences)
	if slices.ContainsFunc(report.Differences, Difference.HasOlderJava) {
		report.Differences, err = useReader(ctx, g, patience, func() ([]Difference, error) { return local.withOldJava(versions), nil })
		if err != nil {
			return Report{}, err
		}
	}
	report.Add(Report{Omitted: slices.Concat(local.Omitted, remote.Inventory.Omitted)})
	for _, source := range slices.Concat(local.Sources, remote.Inventory.Sources) {
		if !slices.Contains(local.Sources, source) || !slices.Contains(remote.Inventory.Sources, source) {
			report.Add(Report{Omitted: []Omission{{Path: "resource " + source, Why: "its files were found on only one member"}}})
		}
	}
	c := newComparison(local, remote.Inventory, perNodePattern(det.cfg.NodeNames()), time.Now())
	isRequired := slices.ContainsFunc(local.tables, func(f Files) bool { return f.Require })
	detailed := 0
	for _, key := range c.listKeys() {
		if !c.isCompared(key) {
			continue
		}
		path := local.path(key)
		report.Compared = append(report.Compared, path)

		var found []Difference
		d := c.compareFile(key)
		d.File, d.Node, d.Owner = path, det.cfg.Node, peer
		if d.Kind == Unreadable && len(report.Omitted) < maxOmissions {
			report.Omitted = append(report.Omitted, Omission{Path: text.Abbreviate(path, maxReportedLength), Why: whyDenied + " on one member"})
		}
		hasValues := d.Kind == Changed && !isCompiled(path) && local.Files[key].Sum != remote.Inventory.Files[key].Sum
		mayAddPassword := d.Kind == Missing && d.Key == "" && isConfiguration(path) && local.findUse(key).needsRestart // as a new drop-in can
		isWorthReading := isConfiguration(path) || detailed < maxDetailedFiles
		switch {
		case hasValues && isWorthReading, mayAddPassword:
			detailed++
			if found, err = det.compareValues(ctx, g, key, d, local, patience); err != nil {
				return Report{}, err
			}
			if len(found) == 0 {
				det.noteEqualValues(g.name, key, local.Files[key], remote.Inventory.Files[key])
			}
		case d.Kind != "":
			found = []Difference{d}
		}
		if len(found) == 0 && c.hasFailedAccess(key) {
			found = []Difference{{Kind: OtherAccess}}
		}
		if len(found) == 0 && local.Files[key].Load == AwaitsRestart && remote.Inventory.Files[key].Load == Loaded {
			found = []Difference{{Kind: NotLoaded}}
		}

		for _, d := range append(found, c.findEqualValues(key)...) {
			d.File, d.ID, d.isBeingReplaced = path, local.identify(key), local.mayMove && local.replaced[key]
			d.Required = isRequired && parseKey(key).Resource == "" && d.Kind != Nowhere
			d.Evidence = c.gatherEvidence(d, key, versions)
			report.Differences = append(report.Differences, d)
		}
	}
	for i := range report.Differences {
		d := &report.Differences[i]
		d.Group, d.Node, d.Owner, d.NeedsManualCopy = g.name, det.cfg.Node, peer, isWindows
	}
	orderSyncsBack(report.Differences)
	return report, nil
}

// combineErrors returns the error that counts. There is no point in waiting for one member if the other one has failed.
func combineErrors(local, remote error) error {
	if progress := findProgress(local); progress.IsReading() && remote != nil && !findProgress(remote).IsReading() {
		return remote
	}
	return cmp.Or(local, remote)
}

// compareValues returns the values that differ in a changed file, or just d if the file has none on either member.
func (det *Detector) compareValues(ctx context.Context, g *group, key string, d Difference, local *reading,
	patience time.Duration) ([]Difference, error) {
	readBoth := func(displayedHere, displayedThere []string) (here, there []Entry, err error) {
		if here, err = det.readEntries(ctx, g, key, displayedHere, patience); err != nil {
			return nil, nil, err
		}
		resp, err := det.query(ctx, d.Owner, Request{Group: g.name, File: d.File, Key: key, Displayed: displayedThere}, patience)
		return here, resp.Entries, err
	}

	// The checksums show which values differ.
	here, there, err := readBoth([]string{}, []string{})
	if err != nil {
		return nil, err
	}

	mustDiffer := automaticSet(local.tables, nil).Differ
	d.HasPerNodeValues = d.Kind == Changed && hasPerNodeValues(d.File, here, there, mustDiffer)
	d.HasOtherKeyPassword = hasOtherKeyPasswords(here, there)
	if len(here) == 0 || len(there) == 0 {
		return []Difference{d}, nil
	}
	isServerXML := slices.ContainsFunc(local.installations, func(in installation.Installation) bool { return in.ConfigFile == d.File })
	compare := compareEntries
	if isServerXML && d.HasPerNodeValues {
		compare = compareServerXML
	}
	found := compare(d, here, there, mustDiffer)

	// Redaction is slow, so only the few values that are reported get it.
	displayedHere, displayedThere := listDisplayed(found)
	if len(displayedHere)+len(displayedThere) == 0 {
		return found, nil
	}
	if here, there, err = readBoth(displayedHere, displayedThere); err != nil {
		return nil, err
	}
	addValues(found, here, there)
	return found, nil
}

func (det *Detector) readEntries(ctx context.Context, g *group, key string, displayed []string, patience time.Duration) ([]Entry, error) {
	entries, err := useReader(ctx, g, patience, func() ([]Entry, error) {
		return g.reader.readEntries(key, displayed, perNodePattern(det.cfg.NodeNames()))
	})
	if err != nil {
		return nil, temporaryError{err} // The file was readable a moment ago.
	}
	return entries, nil
}

// ListPaths returns the compared files of all groups on this member, and the directories of the unpacked applications.
func (det *Detector) ListPaths(ctx context.Context) (paths []string, err error) {
	for _, g := range det.listGroups() {
		local, err := det.readFiles(ctx, g, nil, maxPatience)
		if err != nil {
			return nil, err
		}
		for key, file := range local.Files {
			paths = append(paths, local.path(key))
			if file.Unpacked != "" {
				paths = append(paths, local.path(file.Unpacked))
			}
		}
	}
	slices.Sort(paths)
	return paths, nil
}

// A Location is where a compared file belongs on this member.
type Location struct {
	Path  string       // It is empty if this member does not compare such a file.
	Files servicefs.FS // Opens Path with no more rights than whoever may have chosen it.
	// IsConfigured means that root has selected the file, in [[group.files]] or as one of Installation.UnitFiles or NamedFiles.
	IsConfigured bool
	// IsNamedByService means that only a file which the service may have edited selects the path, so only its user may write there.
	IsNamedByService bool
	// Installation is zero if the file belongs to no resource.
	Installation installation.Installation
	// Application is set if the file is in the unpacked directory of that application.
	Application *installation.Application
}

// Locate returns the place of each file, which need not exist. The IDs may come from another member, so the places follow
// only from this member's own installations and from cluster.toml.
func (det *Detector) Locate(ctx context.Context, group string, ids []FileID) ([]Location, error) {
	g := det.findGroup(group)
	if g == nil {
		return nil, errNotConfigured
	}
	det.mu.Lock()
	tables := g.tables
	det.mu.Unlock()

	return useReader(ctx, g, maxPatience, func() (all []Location, err error) {
		files, installations, err := det.findFiles(group)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			all = append(all, locate(id, files, tables, installations))
		}
		return all, nil
	})
}

func locate(id FileID, configured servicefs.FS, tables []Files, all []installation.Installation) Location {
	var in installation.Installation
	if i := slices.IndexFunc(all, func(in installation.Installation) bool { return in.Resource == id.Resource }); i >= 0 {
		in = all[i]
	}
	found := Location{Path: filepath.Clean(in.Path(id.Name)), Files: in.Files, Installation: in}
	if !filepath.IsAbs(found.Path) {
		return Location{}
	}
	for _, app := range in.Applications {
		if fsutil.IsBeneath(found.Path, app.Unpacked) {
			found.Application = &app
		}
	}

	for _, table := range tables {
		if (fileSet{Files: table}).selects(found.Path) {
			found.Files, found.IsConfigured = table.fileSystem(configured), true
			return found
		}
	}

	if automaticSet(tables, in.UnitFiles).selects(found.Path) && in.IsUnitFile(found.Path) {
		found.Files, found.IsConfigured = servicefs.ForConfiguredPaths(in.User), true
		return found
	}

	dir := findApplicationDir(in, found.Path)
	isInApplication := dir != "" && !IsExcludedBelow(tables, dir, found.Path)
	//safeguard:files-located-anywhere
	if isInApplication || automaticSet(tables, in.Paths).selects(found.Path) {
		return found
	}
	if named, isNamed := in.NamedFiles[found.Path]; isNamed && !isExcludedWithParents(tables, found.Path) {
		found.IsConfigured, found.IsNamedByService = named.IsNamedByRoot, !named.IsNamedByRoot
		return found
	}
	return Location{}
}
