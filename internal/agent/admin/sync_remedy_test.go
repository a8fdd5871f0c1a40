package admin

import (
	"cmp"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
)

// listAllDifferences returns each combination of state, kind and circumstance between the owner a and the standby b.
func listAllDifferences() (all []drift.Difference) {
	circumstances := []func(d *drift.Difference){
		func(d *drift.Difference) { d.HasAlwaysDiffered = true },
		func(d *drift.Difference) { d.HasPerNodeValues = d.Kind == drift.Changed },
		func(d *drift.Difference) { d.MissingMount = "/conf" },
		func(d *drift.Difference) { d.MountOnlyOnOwner = "/conf" },
		func(d *drift.Difference) { d.MalformedOn = map[drift.State]string{drift.Ahead: d.Node}[d.State] },
		func(d *drift.Difference) { d.LacksReplicationOn = d.Node },
		func(d *drift.Difference) { d.File, d.ID.Name = "/conf/\ufffd.xml", "/conf/\x00\u00ff.xml" },
		func(d *drift.Difference) { d.ID.Name = installation.TrustStoreName + "/0123" },
	}
	for _, state := range []drift.State{drift.Behind, drift.Ahead, drift.Undecided, drift.Diverged, drift.Expired, drift.Inherited} {
		for _, kind := range []drift.Kind{drift.Missing, drift.Extra, drift.Changed} {
			for selected := range 1 << len(circumstances) {
				d := drift.Difference{Group: "web", Owner: "a", Node: "b", File: "/conf/server.xml", Kind: kind, State: state,
					ID: drift.FileID{Resource: "tomcat", Name: "/conf/server.xml"}}
				for i, apply := range circumstances {
					if selected&(1<<i) != 0 {
						apply(&d)
					}
				}
				all = append(all, d)
			}
		}
	}
	return append(all, drift.Difference{Group: "web", Owner: "a", Node: "b", File: "/ROOT.war", Kind: drift.NotUnpacked})
}

// reverse returns the difference that the other member finds.
func reverse(d drift.Difference) drift.Difference {
	d.Node, d.Owner, d.MissingMount, d.MountOnlyOnOwner = d.Owner, d.Node, d.MountOnlyOnOwner, d.MissingMount
	d.Kind = cmp.Or(map[drift.Kind]drift.Kind{drift.Missing: drift.Extra, drift.Extra: drift.Missing}[d.Kind], d.Kind)
	d.State = cmp.Or(map[drift.State]drift.State{drift.Ahead: drift.Behind, drift.Behind: drift.Ahead, drift.Expired: drift.Ahead}[d.State], d.State)
	return d
}

// planPrinted returns the plan of a command such as "hactl sync --from b /a.xml". The owner is member a.
func planPrinted(command string, d drift.Difference) *syncPlan {
	var req api.SyncRequest
	words := strings.Fields(command)[2:]
	if len(words) > 0 && words[0] == "--from" {
		req.From, words = words[1], words[2:]
	}
	req.Paths = words
	if req.From == d.Node {
		d = reverse(d)
	}

	p := &syncPlan{req: req, source: d.Owner, owner: "a", differences: []drift.Difference{d}}
	p.assignFiles([]deploy.SyncedFile{{ID: d.ID, Path: d.File, IsRemoved: d.Kind == drift.Extra, SelectedBy: []int{0}}})
	return p
}

func TestEveryPrintedSyncIsAccepted(t *testing.T) {
	syncCommand := regexp.MustCompile("`(hactl sync[^`]*)`")
	for _, d := range listAllDifferences() {
		texts := map[string]string{"config drift": d.DescribeChoice()}

		// A refused move. Without paths, the scheduler names the command for all files.
		if advice := (drift.Report{Differences: []drift.Difference{d}}).Summarize().Advice; d.State.BlocksMove() {
			args := append(advice.Args(d.Owner, true), "node", d.Node, "from", d.Owner, "group", d.Group)
			if advice.Paths == "" && !advice.HasNoCopy {
				args = append(args, "source_owner", d.Owner)
			}
			texts["refused move"] = catalog.New(catalog.NodeHasOlderFiles, args...).Remedy(nil, nil)
		}

		if plain := planPrinted("hactl sync", d); len(plain.receivers) == 0 {
			reply, err := plain.explainNothingToCopy()
			texts["sync"] = strings.Join(reply.Warnings, " ")
			if err != nil {
				texts["sync"] = api.AsError(err).Hint
			}
		} else if d.Remedy() != drift.Sync && d.Remedy() != drift.Unpack {
			t.Errorf("a sync copies the file against the advice: %+v", d)
		}

		for where, text := range texts {
			if text == "" && d.State.BlocksMove() {
				t.Errorf("%s has no remedy for %+v", where, d)
			}
			for _, match := range syncCommand.FindAllStringSubmatch(text, -1) {
				if len(planPrinted(match[1], d).receivers) == 0 {
					t.Errorf("%s prints %q, which copies nothing: %+v", where, match[1], d)
				}
			}
		}
	}
}
