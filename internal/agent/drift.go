package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/members"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/drift"
	"hacluster/internal/identity"
	"hacluster/internal/transport"
)

// filesRPC queries the files of a group's owner, and driftRPC makes a node compare its files with the
// owner's. Both can be slow when a large file is read for the first time.
var (
	filesRPC = transport.Method[drift.Request, drift.Response]{Name: "files"}
	driftRPC = transport.Method[drift.Request, []drift.Difference]{Name: "drift"}
)

const (
	filesRPCTimeout = 10 * time.Second
	driftRPCTimeout = 2 * filesRPCTimeout
	compareTimeout  = driftRPCTimeout - 2*time.Second // leaves time for the response to driftRPC to arrive
)

// driftChecker connects package drift, which compares this node's files with those of each group's owner, to
// the other nodes.
type driftChecker struct {
	guard     *drift.Detector
	id        identity.Identity
	directory *members.Directory
	links     *transport.Client
}

// newDriftChecker creates a driftChecker and registers its RPC handlers. onChange is called when its warnings change.
func newDriftChecker(id identity.Identity, d *members.Directory, net *members.Network, services *serviceList,
	onChange func()) *driftChecker {
	dc := &driftChecker{id: id, directory: d, links: net.Slow}
	dc.guard = drift.New(drift.Config{Node: id.Name, OnChange: onChange, Peers: dc, FileSystem: services.fileSystem})
	transport.Handle(&net.Server, filesRPC, dc.handleFiles)
	transport.Handle(&net.Server, driftRPC, dc.handleDrift)
	return dc
}

// OwnerOf returns the owner of a group, or "" if the group has none or is being released.
func (dc *driftChecker) OwnerOf(group string) string {
	if gs := dc.directory.State().Groups[group]; gs.Phase == cluster.PhaseOwned {
		return gs.Owner
	}
	return ""
}

func (dc *driftChecker) QueryFiles(ctx context.Context, node string, q drift.Request) (drift.Response, error) {
	return transport.Call(ctx, dc.links, node, filesRPC, q, filesRPCTimeout)
}

// handleFiles answers filesRPC. It refuses witnesses, because a stolen one could guess passwords from the checksums.
func (dc *driftChecker) handleFiles(ctx context.Context, from string, q drift.Request) (drift.Response, error) {
	if dc.directory.IsWitness(from) {
		return drift.Response{}, errors.New("a witness has no files to compare")
	}
	return dc.guard.HandleRequest(ctx, q), nil
}

// handleDrift answers driftRPC. A witness learns what differs, but not the values.
func (dc *driftChecker) handleDrift(ctx context.Context, from string, q drift.Request) ([]drift.Difference, error) {
	all := slices.Clone(dc.compareLocal(ctx, q.Group))
	if dc.directory.IsWitness(from) {
		for i := range all {
			all[i].NodeValue, all[i].OwnerValue = drift.Hidden, drift.Hidden
		}
	}
	return all, nil
}

// compareLocal compares this node's files for one group, or for all groups if group is empty. It has a
// timeout because a file system may hang.
func (dc *driftChecker) compareLocal(ctx context.Context, group string) []drift.Difference {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	if group != "" {
		return dc.guard.Compare(ctx, group)
	}
	return dc.guard.Scan(ctx)
}

// configure selects the files to compare: those of the groups that this node can own.
func (dc *driftChecker) configure(c config.Cluster) {
	groups := map[string][]drift.Files{}
	for _, g := range c.Groups {
		if len(g.Files) > 0 && dc.id.Role == cluster.RoleMember && g.IsPossibleOwner(dc.id.Name) {
			groups[g.Name] = g.Files
		}
	}
	dc.guard.Configure(groups)
}

// differences collects from the members how their files differ from the owners' files. If onlyNode or group
// is not empty, it restricts the query.
func (dc *driftChecker) differences(ctx context.Context, onlyNode, group string) []drift.Difference {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := []drift.Difference{}
	for name, ns := range dc.directory.State().Nodes { // order-free: sorted below
		selected := onlyNode == "" || name == onlyNode
		if ns.Role != cluster.RoleMember || !selected {
			continue
		}
		wg.Go(func() {
			var found []drift.Difference
			var err error
			if name == dc.id.Name {
				found = dc.compareLocal(ctx, group)
			} else {
				found, err = transport.Call(ctx, dc.links, name, driftRPC, drift.Request{Group: group}, driftRPCTimeout)
			}
			// An unreachable node matters only if it was named, or if there are files to compare.
			if err != nil && (onlyNode != "" || dc.guard.HasFiles()) {
				found = []drift.Difference{{Node: name, Kind: drift.NotCompared, Why: fmt.Sprintf("the node is "+
					"unreachable: %v", err)}}
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	wg.Wait()
	slices.SortStableFunc(all, drift.Difference.Compare)
	return all
}

// allDifferences is differences for all members and all groups.
func (dc *driftChecker) allDifferences(ctx context.Context) []drift.Difference {
	return dc.differences(ctx, "", "")
}
