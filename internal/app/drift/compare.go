package drift

import (
	"cmp"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// compareVersions returns the programs whose versions differ, and the names of all that both members have.
func compareVersions(here, there map[string]string) (report Report) {
	for _, name := range slices.Sorted(maps.Keys(here)) {
		if there[name] == "" {
			continue
		}
		report.Compared = append(report.Compared, name)
		if here[name] != there[name] {
			report.Differences = append(report.Differences, Difference{File: name, Kind: Version, NodeValue: here[name], OwnerValue: there[name]})
		}
	}
	return report
}

// A comparison holds the files of this member (here) and of another member (there).
type comparison struct {
	here    *reading
	there   *Inventory
	perNode *regexp.Regexp // see perNodePattern
	now     time.Time

	archives     map[string]string // the key of each WAR file, by the keys of its unpacked directory
	certificates map[string]State  // by resource, if a certificate has expired on only one member
	// respelled holds the keys of files that both members have with the same content, under names that differ only in case.
	respelled map[string]bool
	// displacing holds the keys of WAR files that only the other member has, and that would replace this member's own application.
	displacing map[string]bool
}

func newComparison(here *reading, there *Inventory, perNode *regexp.Regexp, now time.Time) *comparison {
	c := &comparison{here: here, there: there, perNode: perNode, now: now, archives: map[string]string{}, certificates: map[string]State{}}
	for _, key := range c.listKeys() {
		mine, theirs := here.Files[key], there.Files[key]
		for _, dir := range []string{theirs.Unpacked, mine.Unpacked} {
			if dir != "" {
				c.archives[dir], c.archives[FileID{Name: here.path(dir)}.key()] = key, key
			}
		}

		hasExpired := now.After(mine.Expiry)
		if mine.Expiry.IsZero() || theirs.Expiry.IsZero() || hasExpired == now.After(theirs.Expiry) {
			continue
		}
		resource := here.identify(key).Resource
		if hasExpired {
			c.certificates[resource] = Expired
		} else if c.certificates[resource] == "" {
			c.certificates[resource] = Ahead
		}
	}
	c.findDisplacing()
	if isWindows {
		c.findRespelled()
	}
	return c
}

// findDisplacing looks for files that were created or edited on this member, in a directory into which a missing WAR file would
// be unpacked. A welcome page does not count, and neither does a version that the other member has had too.
func (c *comparison) findDisplacing() {
	c.displacing = map[string]bool{}
	for key, mine := range c.here.Files {
		archive, isUnpacked := findAbove(c.archives, key)
		if !isUnpacked || c.here.Files[archive].Sum != absent || mine.Sum == absent || mine.IsPackaged {
			continue
		}
		if mine.isOwn || orderFiles(mine, c.there.Files[key]) == Ahead {
			c.displacing[archive] = true
		}
	}
}

// findRespelled is needed because a copy over an existing file keeps the case of that file's name. In the names of
// applications and of their files, the case matters to Tomcat on Windows too.
func (c *comparison) findRespelled() {
	onlyHere := map[string]string{}
	for key, mine := range c.here.Files {
		if mine.Sum != absent && c.there.Files[key].Sum == absent {
			onlyHere[fsutil.FoldPath(key)] = key
		}
	}

	c.respelled = map[string]bool{}
	for key, theirs := range c.there.Files {
		myKey, exists := onlyHere[fsutil.FoldPath(key)]
		if exists && c.here.Files[myKey].Sum == theirs.Sum && !c.here.isInApplication(key) {
			c.respelled[key], c.respelled[myKey] = true, true
		}
	}
}

// listKeys returns the files of either member, sorted.
func (c *comparison) listKeys() []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(c.here.Files)), maps.Keys(c.there.Files))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// isCompared reports whether both members are expected to have the same file.
func (c *comparison) isCompared(key string) bool {
	mine, theirs := c.here.Files[key], c.there.Files[key]
	// If a member has omitted a path of a table, the files there may have the keys of its installation.
	listedKey := FileID{Name: c.here.path(key)}.key()
	if c.respelled[key] || c.here.skips(listedKey) || c.there.skips(listedKey) {
		return false
	}
	if mine.IsListed || theirs.IsListed {
		return true
	}

	if isSpare(mine, theirs) || c.isSettledByOtherName(key) {
		return false
	}

	// An installation may be on a disk that only the owner has mounted.
	if !c.here.covers(key) || !c.there.covers(key) {
		return false
	}
	isNeverRead := cmp.Or(mine.Sum, unreadable) == unreadable && cmp.Or(theirs.Sum, unreadable) == unreadable

	// A file that is named after a node, such as its certificate, is not expected on the other node.
	isOnOneNode := mine.Sum == absent || theirs.Sum == absent
	isPerNode := isOnOneNode && !isCompiled(key) && (c.perNode.MatchString(filepath.Base(key)) || c.isInNodeDirectory(key))
	isOnlyOnWindows := isOnOneNode && parseKey(key).IsRegistryKey()
	return !isNeverRead && !isPerNode && !isOnlyOnWindows
}

// compareFile returns how a whole file differs. The Kind is empty if it does not.
func (c *comparison) compareFile(key string) Difference {
	if parseKey(key).IsImportedCertificate() {
		return c.compareImported(key)
	}
	mine, theirs := c.findEntries(key)
	d := Difference{Kind: classify(mine, theirs), State: orderFiles(mine, theirs), wasServedByOwner: theirs.WasServed}
	d.HasAlwaysDiffered = d.Kind == Changed && mine.isOwn && !mine.IsPackaged && IsSettingOrKey(parseKey(key).Name) || c.displacing[key]
	if c.here.unnamed[key] {
		d.Kind, d.HasAlwaysDiffered = Changed, true
	}
	archive, isUnpacked := findAbove(c.archives, key)
	_, isNamed := c.here.findNamedFile(key)

	switch {
	case d.Kind == Nowhere, d.Kind == Unreadable:
		d.State = ""
	case d.Kind == "" && mine.Root != "" && c.needsUnpacking(key):
		d.Kind, d.State = NotUnpacked, ""

	// A table lists all that Tomcat has unpacked, which a cold standby has not done yet. The edits have their own entries.
	case isUnpacked && parseKey(key).Resource == "":
		d.State = ""
	case isUnpacked:
		d = c.compareEdit(d, key, archive)

	// A valid certificate is better than an expired one, whichever was installed last. Its key must go with it.
	case mine.IsTLS && theirs.IsTLS && !isNamed:
		d.State = cmp.Or(c.certificates[c.here.identify(key).Resource], d.State)
	}

	// A local disk may be a partition that only this member has, whose files a sync must still be able to update.
	if point := findMissingMount(key, &c.here.Inventory, c.there); d.Kind != Changed || c.here.Shares[point] {
		d.MissingMount = point
	}
	point := findMissingMount(key, c.there, &c.here.Inventory)
	if d.MissingMount == "" && (d.Kind == Missing || d.Kind == Changed && c.there.Shares[point]) {
		d.MountOnlyOnOwner = point
	}
	return d
}

// needsUnpacking reports whether equal WAR files can give users different applications. A running Tomcat unpacks a missing
// directory by itself.
func (c *comparison) needsUnpacking(key string) bool {
	mine, isRunning := c.here.Files[key].Root, c.here.processes[c.here.identify(key).Resource].PID != 0
	return c.there.Files[key].Root == "" && (mine == installation.RootHidden || mine == installation.RootExposed && !isRunning)
}

func classify(mine, theirs File) Kind {
	switch {
	case mine.Sum == absent && theirs.Sum == absent && mine.IsListed && theirs.IsListed:
		return Nowhere
	case mine.Sum == theirs.Sum:
		return ""
	case mine.Sum == absent:
		return Missing
	case theirs.Sum == absent:
		return Extra
	case mine.Sum == unreadable, theirs.Sum == unreadable:
		return Unreadable
	}
	return Changed
}

// compareEdit corrects the Difference of a file in an unpacked application, where an absent file is as in the archive.
func (c *comparison) compareEdit(d Difference, key, archive string) Difference {
	mine, theirs := c.here.Files[key].Sum, c.there.Files[key].Sum
	d.Archive = c.here.path(archive)

	// A new WAR file replaces all edits, as on a single server. The other member's edits belong to its WAR file.
	if myArchive, theirArchive := c.here.Files[archive], c.there.Files[archive]; myArchive.Sum != theirArchive.Sum {
		if state := orderFiles(myArchive, theirArchive); state == Ahead || state.BlocksMove() {
			mine, d.State, d.HasAlwaysDiffered = absent, state, c.displacing[archive]
		}
	}

	switch {
	case mine == theirs:
		d.Kind = ""
	case mine == removed:
		d.Kind = Missing
	case theirs == removed:
		d.Kind = Extra
	default:
		d.Kind = Changed
	}
	return d
}

// findEqualValues returns the values of a file that must differ between the members, but do not.
func (c *comparison) findEqualValues(key string) (all []Difference) {
	mine, theirs := c.here.Files[key].PerNode, c.there.Files[key].PerNode
	for _, name := range slices.Sorted(maps.Keys(mine)) {
		if mine[name] == theirs[name] {
			all = append(all, Difference{Kind: Equal, Key: name})
		}
	}
	return all
}
