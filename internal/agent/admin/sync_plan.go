package admin

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"hacluster/internal/agent/deployer"
	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// maxNamedFiles is how many files the record of a sync or a refusal names.
const maxNamedFiles = 10

// A syncPlan says which files a sync copies to which member, and why it leaves the other files.
type syncPlan struct {
	req         api.SyncRequest
	source      string
	differences []drift.Difference // between each member and the source, also outside the requested paths
	receivers   []*syncReceiver

	newer     []string // describes the files that only --from replaces
	newerOn   string   // a member that has such a file
	obstacles []string // describes the files that block a move, but cannot be copied
	warnings  []string
}

type syncReceiver struct {
	node  string
	files []deploy.SyncedFile
	check deployer.SyncCheckResult
}

func (p *syncPlan) transferTo(r *syncReceiver, upload string) deployer.SyncTransfer {
	return deployer.SyncTransfer{Group: p.req.Group, Upload: upload, To: r.node, Files: r.files}
}

// assignFiles decides for each file that the source offers which members receive it.
func (p *syncPlan) assignFiles(offered []deploy.SyncedFile) {
	// A file has one difference for each value that differs.
	var members []string
	byMember := map[string]map[drift.FileID][]drift.Difference{}
	for _, d := range p.differences {
		if byMember[d.Node] == nil {
			members, byMember[d.Node] = append(members, d.Node), map[drift.FileID][]drift.Difference{}
		}
		byMember[d.Node][d.ID] = append(byMember[d.Node][d.ID], d)
	}

	for _, member := range members {
		r := &syncReceiver{node: member}
		var unused []drift.Difference
		for _, f := range offered {
			differences := byMember[member][f.ID]
			if len(differences) == 0 {
				continue
			}

			d := differences[0]
			mayBeNewer := d.State == drift.Ahead || d.State == drift.Diverged
			switch {
			//safeguard:sync-replaces-newer
			case mayBeNewer && p.req.From == "":
				verb := "is"
				if d.State == drift.Diverged {
					verb = "may be"
				}
				p.newer, p.newerOn = append(p.newer, fmt.Sprintf("%s %s newer on %s, so it is not copied", d.File, verb, member)), member
			case d.HasPerNodeValues:
				p.leaveFile(d, "it has per-node values. Other differences: "+describeValues(differences))
			case f.Problem != "":
				p.leaveFile(d, "on "+p.source+", "+f.Problem)
			case f.IsUnused:
				unused = append(unused, d)
			default:
				r.files = append(r.files, f)
				if d.State == drift.Undecided && p.req.From == "" {
					p.warnings = append(p.warnings, fmt.Sprintf("it is unknown whether %s is newer on %s or on %s", d.File, p.source, member))
				}
				if d.State == drift.Inherited {
					p.warnings = append(p.warnings, fmt.Sprintf("%s has differed since the first comparison. If %s needs its own "+
						"version, exclude the file in [[group.files]] before you sync", d.File, member))
				}
			}
		}

		// A file that only the member's previous configuration names is no longer compared after the sync.
		if len(r.files) > 0 {
			p.receivers = append(p.receivers, r)
			continue
		}
		for _, d := range unused {
			p.leaveFile(d, "the configuration on "+p.source+" does not use it")
		}
	}
}

// leaveFile records why a file cannot be copied.
func (p *syncPlan) leaveFile(d drift.Difference, why string) {
	text := fmt.Sprintf("%s is not copied to %s, because %s", d.File, d.Node, why)
	if d.State == drift.Inherited {
		p.warnings = append(p.warnings, text)
	} else {
		p.obstacles = append(p.obstacles, text)
	}
}

// describeValues says what differs in one file. The comparison has hidden the secrets.
func describeValues(differences []drift.Difference) string {
	var parts []string
	for _, d := range differences {
		if d.Key == "" || d.NodeValue == d.OwnerValue {
			parts = append(parts, d.Text())
		} else {
			parts = append(parts, fmt.Sprintf("%s is %q on %s, but %q on %s", d.Key, d.OwnerValue, d.Owner, d.NodeValue, d.Node))
		}
	}
	return strings.Join(parts, "; ")
}

// dropUnusedFiles removes the receivers that have a place for none of their files.
func (p *syncPlan) dropUnusedFiles() {
	var remaining []*syncReceiver
	for _, r := range p.receivers {
		if len(r.check.Deferred) < len(r.files) {
			remaining = append(remaining, r)
			continue
		}
		for _, d := range p.differences {
			if r.receives(d) {
				p.leaveFile(d, "the configuration on "+r.node+" does not use it")
			}
		}
	}
	p.receivers = remaining
}

// receives reports whether the receiver gets the file that resolves a difference.
func (r *syncReceiver) receives(d drift.Difference) bool {
	return d.Node == r.node && slices.ContainsFunc(r.files, func(f deploy.SyncedFile) bool { return f.ID == d.ID })
}

// explainNothingToCopy returns the result of a plan without receivers.
func (p *syncPlan) explainNothingToCopy() (api.Reply, error) {
	if len(p.obstacles) > 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, "make the same change on that member manually. If the service runs there, "+
			"restart it. Then run the command again. If the file differs on purpose, exclude it in [[group.files]]",
			"%s", joinFirst(p.obstacles, ". "))
	}
	if len(p.newer) > 0 && !p.req.SkipNewer {
		commandFor := func(source string) string {
			return api.QuoteCommand(append([]string{"hactl", "sync", "--from", source}, p.req.Paths...))
		}
		return api.Reply{}, api.Errorf(api.CodeRefused, fmt.Sprintf(
			"to give all members the newer files of %s, run `%s`. To discard the newer files, run `%s`",
			p.newerOn, commandFor(p.newerOn), commandFor(p.source)), "%s", joinFirst(p.newer, ". "))
	}

	message := fmt.Sprintf("group %s has no files to copy from %s. A sync covers only the files that `hactl config drift --list` shows",
		p.req.Group, p.source)
	return api.Reply{Message: message, Unchanged: true, Warnings: slices.Concat(p.warnings, p.newer)}, nil
}

// checkMoveFrom refuses to move the group away from an owner that has newer files besides those that it receives (L6).
func (p *syncPlan) checkMoveFrom(owner string) error {
	i := slices.IndexFunc(p.receivers, func(r *syncReceiver) bool { return r.node == owner })
	if i < 0 || p.req.AllowOlder {
		return nil
	}

	var files []string
	for _, d := range p.differences {
		mayBeNewer := d.State == drift.Ahead || d.State == drift.Undecided || d.State == drift.Diverged
		if d.Node == owner && mayBeNewer && !p.receivers[i].receives(d) {
			files = append(files, d.File)
		}
	}
	if len(files) == 0 {
		return nil
	}
	return api.Errorf(api.CodeRefused, "first copy these files with `hactl sync`, or add --allow-older",
		"group %s would have to move to %s, where these files may be older: %s", p.req.Group, p.source, joinFirst(slices.Compact(files), ", "))
}

// joinFirst joins the first few texts, and counts the rest.
func joinFirst(texts []string, separator string) string {
	if more := len(texts) - maxNamedFiles; more > 0 {
		return fmt.Sprintf("%s (and %d more files)", strings.Join(texts[:maxNamedFiles], separator), more)
	}
	return strings.Join(texts, separator)
}

// fingerprint changes if the plan or one of its files does. Viewers see it, so it does not depend on the contents.
func (p *syncPlan) fingerprint() string {
	hash := sha256.New()
	for _, r := range p.receivers {
		for _, f := range r.files {
			fmt.Fprintf(hash, "%q %q %q %q\n", p.source, r.node, f.ID, f.Stamp)
		}
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil))
}

// buildDeployment returns the record of the sync. services lists the resources of the group that read files.
func (p *syncPlan) buildDeployment(services []string) cluster.Deployment {
	var files []deploy.SyncedFile
	for _, r := range p.receivers {
		files = append(files, r.files...)
	}
	d := cluster.Deployment{Group: p.req.Group, Sync: &cluster.Sync{From: p.source}}

	isListed, isResourceDir, hasFiles := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, f := range files {
		if f.ID.Resource != "" {
			isResourceDir[path.Dir(f.Path)], hasFiles[f.ID.Resource] = true, true
		}
		if !isListed[f.Path] && len(d.Files) < maxNamedFiles {
			d.Files = append(d.Files, cluster.DeployedFile{Name: path.Base(f.Path), To: f.Path, Size: f.Size, SHA256: f.SHA256,
				IsRemoved: f.IsRemoved})
		}
		isListed[f.Path] = true
	}
	d.Sync.More = len(isListed) - len(d.Files)

	// Any service may read a file from [[group.files]]. Beside a file of one service, as the chain is beside a certificate,
	// it is taken to belong to that service.
	affectsAll := slices.ContainsFunc(files, func(f deploy.SyncedFile) bool { return !isResourceDir[path.Dir(f.Path)] })
	for _, name := range services {
		if affectsAll || hasFiles[name] {
			d.Sync.Resources = append(d.Sync.Resources, name)
		}
	}
	return d
}
