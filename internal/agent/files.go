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

// Questions about files. The first time a large file is read takes long.
var (
	askFiles = transport.Kind[drift.Question, drift.Answer]{Name: "files"}
	askDrift = transport.Kind[drift.Question, []drift.Difference]{Name: "drift"}
)

const (
	filesWait = 10 * time.Second
	driftWait = 2 * filesWait
	lookWait  = driftWait - 2*time.Second // of one node, whose answer has to arrive in time
)

// files compares the files of this node with those of the owners.
type files struct {
	*drift.Guard
	id        identity.Identity
	directory *members.Directory
	links     *transport.Links
}

func openFiles(id identity.Identity, d *members.Directory, net *members.Network, news func()) *files {
	f := &files{id: id, directory: d, links: net.Slow}
	f.Guard = drift.New(drift.Config{Node: id.Name, News: news,
		Owner: func(group string) string {
			if gs := d.State().Groups[group]; gs.Phase == cluster.PhaseOwned {
				return gs.Owner
			}
			return ""
		},
		Ask: func(ctx context.Context, node string, q drift.Question) (drift.Answer, error) {
			return transport.Ask(ctx, f.links, node, askFiles, q, filesWait)
		}})
	transport.Handle(&net.Server, askFiles, func(ctx context.Context, from string, q drift.Question) (drift.Answer, error) {
		if d.Witness(from) { // from the sums it could guess passwords
			return drift.Answer{}, errors.New("a witness has no files to compare")
		}
		return f.Answer(ctx, q), nil
	})
	transport.Handle(&net.Server, askDrift, func(ctx context.Context, from string,
		q drift.Question) ([]drift.Difference, error) {
		all := slices.Clone(f.look(ctx, q.Group))
		if d.Witness(from) { // it learns what differs, and not the values
			for i := range all {
				all[i].Here, all[i].There = drift.Hidden, drift.Hidden
			}
		}
		return all, nil
	})
	return f
}

// look compares what can be read in time: a file system may hang. No group: all.
func (f *files) look(ctx context.Context, group string) []drift.Difference {
	ctx, cancel := context.WithTimeout(ctx, lookWait)
	defer cancel()
	if group != "" {
		return f.Compare(ctx, group)
	}
	return f.Look(ctx)
}

// follow sets what is compared. Files count on possible owners only.
func (f *files) follow(c config.Cluster) {
	groups := map[string][]drift.Files{}
	for _, g := range c.Groups {
		if len(g.Files) > 0 && f.id.Role == cluster.RoleMember && g.Possible(f.id.Name) {
			groups[g.Name] = g.Files
		}
	}
	f.Configure(groups)
}

// differences asks nodes how their files differ from those of the owners: all members, or only one about one
// group.
func (f *files) differences(ctx context.Context, only, group string) []drift.Difference {
	var mu sync.Mutex
	var asked sync.WaitGroup
	all := []drift.Difference{}
	for name, ns := range f.directory.State().Nodes { // order-free: sorted below
		if ns.Role != cluster.RoleMember || only != "" && name != only {
			continue
		}
		asked.Go(func() {
			var found []drift.Difference
			var err error
			if name == f.id.Name {
				found = f.look(ctx, group)
			} else {
				found, err = transport.Ask(ctx, f.links, name, askDrift, drift.Question{Group: group}, driftWait)
			}
			if err != nil && (only != "" || f.Compares()) {
				found = []drift.Difference{{Node: name, What: drift.Unread, Why: fmt.Sprintf("it does not answer: %v", err)}}
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	asked.Wait()
	slices.SortStableFunc(all, drift.Difference.Compare)
	return all
}
