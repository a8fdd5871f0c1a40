package deployer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/app/java"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
)

// An OfferQuery makes the source of a sync describe files.
type OfferQuery struct {
	Group string         `json:"group"`
	IDs   []drift.FileID `json:"ids,omitempty"`
	Paths []string       `json:"paths,omitempty"` // If it is set, only the files at or beneath these paths are described.
}

// An Offer is the response to an OfferQuery.
type Offer struct {
	Files []deploy.SyncedFile `json:"files,omitempty"`
	// UnknownPaths lists the paths at which no group has a compared file.
	UnknownPaths []string `json:"unknown_paths,omitempty"`
}

// QueryOffer returns the offer of a member.
func (d *Deployer) QueryOffer(ctx context.Context, source string, q OfferQuery) (Offer, error) {
	if source == d.cfg.Node {
		return d.offerFiles(ctx, q)
	}
	return transport.Call(ctx, d.cfg.Links, source, offerRPC, q, api.DeployCheckTimeout)
}

func (d *Deployer) offerFiles(ctx context.Context, q OfferQuery) (offer Offer, err error) {
	locations, targets, err := d.locate(ctx, q.Group, q.IDs)
	if err != nil {
		return offer, err
	}
	compared, err := d.cfg.Files.ListPaths(ctx)
	if err != nil {
		return offer, err
	}
	filter := newPathFilter(q.Paths, targets)

	for i, at := range locations {
		id := q.IDs[i]
		selectedBy := filter.findSelecting(cmp.Or(at.Path, id.Name))
		if len(q.Paths) > 0 && len(selectedBy) == 0 {
			continue
		}
		if at.Path == "" {
			offer.Files = append(offer.Files, deploy.SyncedFile{ID: id, IsUnused: true, SelectedBy: selectedBy})
			continue
		}
		if len(offer.Files) >= deploy.MaxSyncedFiles {
			return Offer{}, fmt.Errorf("more than %d files differ. Name one directory at a time", deploy.MaxSyncedFiles)
		}

		f, err := describeSynced(id, at, targets)
		if err != nil {
			f.Problem = err.Error()
		}
		if f.Link != "" {
			linked, _ := filepath.EvalSymlinks(at.Path)
			f.KeepsTarget = slices.Contains(compared, linked) || at.Installation.IsPackaged(linked)
		}
		f.SelectedBy = selectedBy
		offer.Files = append(offer.Files, f)
	}

	offer.UnknownPaths = filter.findUnknown(compared)
	return offer, nil
}

// describeSynced describes a file for an offer, and checks whether it is damaged.
func describeSynced(id drift.FileID, at drift.Location, targets map[string]deploy.Target) (deploy.SyncedFile, error) {
	const maxXMLBytes = 4 << 20
	var isBroken bool
	var read func(io.Reader) error
	if strings.EqualFold(filepath.Ext(at.Path), ".xml") {
		read = func(content io.Reader) error {
			text, err := io.ReadAll(io.LimitReader(content, maxXMLBytes))
			isBroken = err == nil && len(text) < maxXMLBytes && java.IsBrokenXML(text)
			return err
		}
	}
	f, err := deploy.ReadSynced(id, at, targets, read)
	f.IsNeeded = f.IsRemoved && (at.Path == at.Installation.ConfigFile || slices.Contains(at.Installation.TLSFiles, at.Path))

	// Content with which the service has started is never a fault.
	if isBroken {
		info, statErr := at.Files.Stat(at.Path)
		f.IsBrokenXML = statErr != nil || !fsutil.ChangeTime(info).Before(targets[id.Resource].StartedAt)
	}
	return f, err
}

// A pathFilter selects files by the paths that an administrator has named. Packages link their directories, so one file
// can be /etc/tomcat10/web.xml to the administrator and /var/lib/tomcat10/conf/web.xml to the cluster.
type pathFilter struct {
	paths     []string
	links     deploy.Target
	spellings map[string][]string // by named path
	unmatched map[string]bool
}

func newPathFilter(paths []string, targets map[string]deploy.Target) pathFilter {
	f := pathFilter{paths: paths, links: deploy.Target{Links: map[string]string{}}, spellings: map[string][]string{}, unmatched: map[string]bool{}}
	for _, t := range targets { // order-free: fills another map
		maps.Copy(f.links.Links, t.Links)
	}
	for _, path := range paths {
		f.spellings[path], f.unmatched[path] = f.links.Spellings(path), true
	}
	return f
}

// findSelecting returns the indexes of the named paths at or beneath which a file is, and notes that those paths have matched.
func (f pathFilter) findSelecting(file string) (indexes []int) {
	for i, path := range f.paths {
		if isAnyBeneath(f.links.Spellings(file), f.spellings[path]) {
			indexes = append(indexes, i)
			delete(f.unmatched, path)
		}
	}
	return indexes
}

// findUnknown returns the named paths that match neither a selected file nor one of the compared files and directories.
func (f pathFilter) findUnknown(compared []string) []string {
	for _, file := range compared {
		maps.DeleteFunc(f.unmatched, func(path string, _ bool) bool {
			spellings := f.links.Spellings(file)
			return isAnyBeneath(spellings, f.spellings[path]) || isAnyBeneath(f.spellings[path], spellings)
		})
	}
	return slices.Sorted(maps.Keys(f.unmatched))
}

func isAnyBeneath(paths, dirs []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") })
	})
}

// RequestTransfer makes the source send files from its offer, and returns them with their checksums.
func (d *Deployer) RequestTransfer(ctx context.Context, source string, t SyncTransfer) ([]deploy.SyncedFile, error) {
	if source == d.cfg.Node {
		return d.sendSyncedFiles(ctx, t)
	}
	return transport.Call(ctx, d.cfg.Links, source, sendSyncRPC, t, api.SyncTimeout)
}

func (d *Deployer) sendSyncedFiles(ctx context.Context, t SyncTransfer) (sent []deploy.SyncedFile, err error) {
	if d.cfg.IsWitness(t.To) {
		return nil, fmt.Errorf("%s is a witness and cannot receive files", t.To)
	}
	var ids []drift.FileID
	for _, f := range t.Files {
		ids = append(ids, f.ID)
	}
	locations, targets, err := d.locate(ctx, t.Group, ids)
	if err != nil {
		return nil, err
	}

	var record deploy.SyncRecord
	for number, offered := range t.Files {
		at, hash := locations[number], sha256.New()
		if at.Path == "" {
			return nil, fmt.Errorf("%s is no longer compared", offered.Path)
		}
		f, err := deploy.ReadSynced(offered.ID, at, targets, func(content io.Reader) error {
			return d.send(ctx, t.Group, t.Upload, number, io.TeeReader(content, hash), []string{t.To})
		})
		if err != nil {
			return nil, fmt.Errorf("sending %s: %w", at.Path, err)
		}
		if f.Stamp != offered.Stamp {
			return nil, fmt.Errorf("%s has changed since the plan was made", at.Path)
		}

		if !f.IsRemoved {
			f.SHA256, f.KeepsTarget = hex.EncodeToString(hash.Sum(nil)), offered.KeepsTarget
		}
		sent, record.Paths = append(sent, f), append(record.Paths, at.Path)
	}

	// If the owner receives these files, the group may move here even if they are older.
	if t.To != d.cfg.State().Groups[t.Group].Owner {
		return sent, nil
	}
	return sent, d.cfg.Store.WriteSyncRecord(t.Upload, record)
}
