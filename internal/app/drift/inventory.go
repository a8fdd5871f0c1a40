package drift

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

// InventoryVersion identifies what this version compares. Version 2.3 has the same value.
const InventoryVersion = 2

// An Inventory describes the compared files of one group on one member.
type Inventory struct {
	Version       int    `json:"version,omitempty"` // see InventoryVersion
	ConfigVersion uint64 `json:"config_version"`
	// Files includes the files that the member has removed. Of an unpacked application, it has only the edited files.
	// See FileID.key for the keys.
	Files map[string]File `json:"files"`
	// Sources lists the resources whose installation the member has found. The empty name stands for [[group.files]].
	Sources []string `json:"sources"`
	// Skipped holds the keys of files and directories whose content is unknown, for example because they have too many files.
	Skipped map[string]bool `json:"skipped,omitempty"`
	// Omitted describes the first few of them.
	Omitted []Omission `json:"omitted,omitempty"`
	// Mounts holds the mount points among the compared files, by the key of the highest compared directory on each.
	Mounts map[string]string `json:"mounts,omitempty"`
	// Shares says, by mount point, whether one of Mounts is a network file system.
	Shares map[string]bool `json:"shares,omitempty"`
	// TrustStores says, by resource, where the member imports a certificate, unless it cannot read that store.
	TrustStores map[string]installation.TrustStore `json:"trust_stores,omitempty"`
	// Member describes the member at the time of the reading.
	Member cluster.MemberCondition `json:"member,omitzero"`
}

// A File is one entry of an Inventory. The zero File is one that the member has never had.
type File struct {
	Sum string `json:"sum,omitempty"`
	Revision
	// PerNode holds the checksums of the values that must differ, which Sum omits.
	PerNode map[string]string `json:"per_node,omitempty"`
	// IsListed means that [[group.files]] selects the path, whether or not it exists.
	IsListed   bool      `json:"is_listed,omitempty"`
	IsPackaged bool      `json:"is_packaged,omitempty"`
	IsTLS      bool      `json:"is_tls,omitempty"` // a certificate, a key, a keystore or a file with salted passwords
	Expiry     time.Time `json:"expiry,omitzero"`
	// IsOptional means that an administrator has enabled this packaged file, as with a2enmod.
	IsOptional bool `json:"is_optional,omitempty"`
	isOwn      bool // see record.IsOwn
	// IsSpare means that nothing reads the file, so it is not compared.
	IsSpare bool `json:"is_spare,omitempty"`
	// Unpacked is the key of the directory into which Tomcat unpacks this WAR file.
	Unpacked string    `json:"unpacked,omitempty"`
	Load     LoadState `json:"load,omitempty"`
	// Root is set if Debian's welcome page hides this WAR file, or would after an update.
	Root installation.RootState `json:"root,omitempty"`
	// Certificate is the content, in DER, of an entry of Java's trust store.
	Certificate []byte `json:"certificate,omitempty"`
	// Trial says whether the group has worked with the content.
	Trial trial `json:"trial,omitzero"`
	// FailedAccess is set if a service has failed since the file got another mode or owner.
	FailedAccess trial `json:"failed_access,omitzero"`

	access     string // see fsutil.DescribeAccess
	sharedSum  string // see fileDigest
	changeTime time.Time
	readBy     Process // the running service, if it reads the file only at its start
	isDeployed bool    // That service has loaded this WAR file, perhaps through the manager application.
}

// keySeparator cannot be part of the name of a resource.
const keySeparator = "|"

// key returns the index into an Inventory. A file that [[group.files]] selects is stored without its resource, so that it
// has the same key on a member whose service does not use it.
func (id FileID) key() string { return id.Resource + keySeparator + escapeName(id.Name) }

func parseKey(key string) FileID {
	resource, name, _ := strings.Cut(key, keySeparator)
	return FileID{Resource: resource, Name: name}
}

// findAbove returns the value for the nearest directory above a key.
func findAbove[V any](byDirectory map[string]V, key string) (value V, found bool) {
	for !found {
		end := strings.LastIndexAny(key, `/\`)
		if end < 0 {
			break
		}
		key = key[:end]
		value, found = byDirectory[key]
	}
	return value, found
}

// covers reports whether the inventory would have the file if it existed.
func (inv *Inventory) covers(key string) bool {
	return !inv.skips(key) && slices.Contains(inv.Sources, parseKey(key).Resource)
}

func (inv *Inventory) skips(key string) bool {
	_, isBeneath := findAbove(inv.Skipped, key)
	return isBeneath || inv.Skipped[key]
}

// A reading is this member's Inventory, together with what only this member needs to know about it.
type reading struct {
	Inventory
	began         time.Time
	versions      map[string]string
	tables        []Files
	installations []installation.Installation
	processes     map[string]Process          // by resource
	replaced      map[string]bool             // by key, whether the running deployment changes the file
	mayMove       bool                        // That deployment may move the group, so those files must not block a move.
	matchedDirs   map[string][]string         // by source; see listing.matchedDirs
	unnamed       map[string]bool             // by key; see findUnnamed
	trustStores   map[string]parsedTrustStore // by resource
	linkedDirs    []linkedDir
	keyBytes      int
	checkedFiles  int // in the unpacked applications
}

// omit leaves a file or directory out of the comparison, and records why.
func (r *reading) omit(key, why string) {
	r.Skipped[key] = true
	r.noteOmission(r.path(key), why)
}

// omitFile is like omit, but omits the whole directory once there are many omissions, which must fit into one message.
func (r *reading) omitFile(key, why string) {
	if end := strings.LastIndexAny(key, `/\`); end > 0 && len(r.Skipped) >= maxSkippedDirectories {
		key = key[:end]
	}
	if !r.skips(key) {
		r.omit(key, why)
	}
}

// noteOmission only tells administrators that something is not compared.
func (r *reading) noteOmission(path, why string) {
	switch {
	case len(r.Omitted) < maxOmissions:
		r.Omitted = append(r.Omitted, Omission{Path: text.Abbreviate(path, maxReportedLength), Why: why})
	case len(r.Omitted) == maxOmissions:
		r.Omitted = append(r.Omitted, Omission{Path: "further files", Why: "there are too many to list"})
	}
}

// path returns where a file belongs on this member.
func (r *reading) path(key string) string {
	id := parseKey(key)
	id.Name = unescapeName(id.Name)
	for _, in := range r.installations {
		if in.Resource == id.Resource {
			return in.Path(id.Name)
		}
	}
	return id.Name
}

// identify returns the ID for a key, with the resource that uses the file if there is one.
func (r *reading) identify(key string) FileID {
	id := parseKey(key)
	for _, in := range r.installations {
		if id.Resource == "" && isPartOf(in, id.Name) {
			id.Resource = in.Resource
		}
	}
	return id
}

// isInApplication reports whether a file is the source of an application, or a part of that source.
func (r *reading) isInApplication(key string) bool {
	for _, in := range r.installations {
		for _, app := range in.Applications {
			if fsutil.IsBeneath(r.path(key), app.Source) {
				return true
			}
		}
	}
	return false
}

// markReplaced finds the files that the running deployment changes, among those of r, of remote and with the given keys.
// remote may be nil. The call can block on a hung file system.
func (r *reading) markReplaced(destinations, keys []string, remote *Inventory) {
	if len(destinations) == 0 {
		return
	}
	isReplaced := matchDestinations(destinations)
	keys = slices.AppendSeq(keys, maps.Keys(r.Files))
	if remote != nil {
		keys = slices.AppendSeq(keys, maps.Keys(remote.Files))
	}
	slices.Sort(keys)

	r.replaced = map[string]bool{}
	for _, key := range slices.Compact(keys) {
		r.replaced[key] = isReplaced(r.path(key))
	}
}

// matchDestinations returns a function that reports whether a deployment with these destinations changes a file.
func matchDestinations(destinations []string) func(path string) bool {
	isDestination := map[string]bool{}
	for _, path := range destinations {
		isDestination[path] = true
	}
	return func(path string) bool {
		// The destination is either the file that a link leads to, or the link itself.
		entry := filepath.Join(fsutil.EvalLinks(filepath.Dir(path)), filepath.Base(path))
		return slices.ContainsFunc([]string{path, entry, fsutil.EvalLinks(entry)}, func(name string) bool {
			_, isInside := findAbove(isDestination, name)
			return isInside || isDestination[name]
		})
	}
}

// WithoutReplaced returns a report of this member without the older files that a deployment with these destinations would
// change.
func (r Report) WithoutReplaced(destinations []string) Report {
	if len(destinations) == 0 {
		return r
	}
	isReplaced := matchDestinations(destinations)
	r.Differences = slices.DeleteFunc(slices.Clone(r.Differences), func(d Difference) bool {
		return d.State.BlocksMove() && isReplaced(d.File)
	})
	return r
}
