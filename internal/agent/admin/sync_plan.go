package admin

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"hacluster/internal/agent/deployer"
	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// maxNamedFiles is how many files the record of a sync or a refusal names.
const maxNamedFiles = 10

// A syncPlan says which files a sync copies to which member, and why it leaves the other files.
type syncPlan struct {
	req           api.SyncRequest
	source, owner string
	differences   []drift.Difference  // between each member and the source, also outside the requested paths
	versions      []drift.Difference  // the programs that differ between each member and the source
	advice        []catalog.Message   // about the differences that should not simply be copied
	notLoaded     []drift.Difference  // the equal files that a running service has not loaded
	offered       []deploy.SyncedFile // the files within the requested paths that differ
	receivers     []*syncReceiver
	excluded      []string // the patterns of the files that the group does not compare

	newer     []drift.Difference // the files that only --from replaces
	undecided []drift.Difference // the files that may differ on purpose, which only a path selects
	obstacles []string           // describes the files that block a move, but cannot be copied
	warnings  []string
	// remedy replaces the general remedy for the obstacles.
	remedy string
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
	p.offered = offered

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
			switch remedy := d.Remedy(); {
			case remedy == drift.Import:
				p.leaveFile(d, "only keytool can add the certificate "+d.Key)
				p.remedy = cmp.Or(p.remedy, "run `hactl config drift`, which shows how to add the certificate")
			//safeguard:sync-empties-share
			case remedy == drift.Mount, f.IsRemoved && d.MissingMount != "":
				p.leaveMount(d)
			case d.Kind == drift.Unreadable:
				p.leaveFile(d, "the service can read it on only one member")
			case remedy == drift.CopyManually && d.NeedsManualCopy:
				p.leaveFile(d, deploy.ErrSyncUnsupported.Error())
			case remedy == drift.CopyManually:
				p.leaveFile(d, "its name is not valid UTF-8")
			case remedy.IsSync() && d.MayBeIntended() && len(p.req.Paths) == 0 && !f.IsUnused:
				p.undecided = append(p.undecided, d)
			//safeguard:sync-replaces-newer
			case mayBeNewer && p.req.From == "":
				p.newer = append(p.newer, d)
			case d.HasPerNodeValues:
				p.leaveFile(d, "it has per-node values. Other differences: "+describeValues(differences))
				if remedy == drift.RenderReplication {
					p.remedy = cmp.Or(p.remedy, hintFor(d))
				}
			case p.findOwnKeystore(differences) != "":
				p.leaveFile(d, "it changes the password of a keystore, and each member keeps its own "+p.findOwnKeystore(differences))
			case f.Problem != "":
				p.leaveFile(d, "on "+p.source+", "+f.Problem)
			case f.IsUnused:
				unused = append(unused, d)
			default:
				r.files = append(r.files, f)
				if d.MayBeIntended() && p.req.From == "" {
					p.warnings = append(p.warnings, describeUndecided(d))
				}
			}
		}
		p.keepCompanionsTogether(r)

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

// keepCompanionsTogether takes a certificate, key, keystore or password from a receiver that would not get the rest.
func (p *syncPlan) keepCompanionsTogether(r *syncReceiver) {
	all := slices.DeleteFunc(slices.Clone(p.differences), func(d drift.Difference) bool { return d.Node != r.node })
	for _, d := range all {
		if !r.receives(d) || filetype.KeyRole(d.File) == 0 && !d.ChangesKeyPassword() {
			continue
		}
		companions := findCompanions(d, all)
		if !slices.ContainsFunc(companions, func(other drift.Difference) bool { return !r.receives(other) }) {
			continue
		}

		var paths []string
		isCopyable := true
		for _, other := range companions {
			isSame := func(d drift.Difference) bool { return d.ID == other.ID && d.Node == r.node }
			r.files = slices.DeleteFunc(r.files, func(f deploy.SyncedFile) bool { return f.ID == other.ID })
			p.undecided = slices.DeleteFunc(p.undecided, isSame)
			paths, isCopyable = append(paths, other.File), isCopyable && other.Remedy().IsSync() && other.Direction.AdvisesCopy()
		}
		p.obstacles = append(p.obstacles, fmt.Sprintf("these files belong together, so none of them is copied to %s: %s",
			r.node, text.WithoutBackticks(strings.Join(paths, ", "))))
		if words := text.QuotePaths(paths); words != "" && isCopyable {
			p.remedy = fmt.Sprintf("to copy them together, run `hactl sync --from %s %s`. If each member needs its own, "+
				"run `hactl group exclude %s %[2]s` instead", p.source, words, p.req.Group)
		}
	}
}

// leaveFile records why a file cannot be copied.
func (p *syncPlan) leaveFile(d drift.Difference, why string) {
	reason := text.WithoutBackticks(fmt.Sprintf("%s is not copied to %s, because %s", d.File, d.Node, why))
	if command := d.ExcludeCommand(); command != "" {
		reason += ". If the file differs on purpose, run `" + command + "`"
	}
	if d.State == drift.Inherited || d.State == "" {
		p.warnings = append(p.warnings, reason)
	} else {
		p.obstacles = append(p.obstacles, reason)
	}
}

// leaveMount records that nothing is removed or replaced below a mount point. One text covers all its files.
func (p *syncPlan) leaveMount(d drift.Difference) {
	if why := d.ExplainMount(); !slices.Contains(p.obstacles, why.String()) {
		p.obstacles, p.remedy = append(p.obstacles, why.String()), api.HintFor(why)
	}
}

// describeUndecided says why a file may differ on purpose.
func describeUndecided(d drift.Difference) string {
	name := text.WithoutBackticks(d.File)
	if d.Kind == drift.Missing && d.HasAlwaysDiffered {
		return fmt.Sprintf("%s would replace an application that was created or edited on %s", name, d.Node)
	}
	if d.State == drift.Inherited || d.State == drift.Behind {
		return fmt.Sprintf("%s was already different on %s and %s when the cluster first compared it", name, d.Owner, d.Node)
	}
	return fmt.Sprintf("it is unknown whether %s is newer on %s or on %s", name, d.Owner, d.Node)
}

// describeNewer returns a text for each file that stays because it is newer on its member.
func (p *syncPlan) describeNewer() (texts []string) {
	for _, d := range p.newer {
		verb := "is"
		if d.State == drift.Diverged {
			verb = "may be"
		}
		texts = append(texts, fmt.Sprintf("%s %s newer on %s, so it is not copied", text.WithoutBackticks(d.File), verb, d.Node))
	}
	return texts
}

// listWarnings describes the files that the sync leaves without failing, and names the commands for the undecided ones.
func (p *syncPlan) listWarnings() []string {
	warnings := slices.Concat(p.warnings, p.describeNewer())
	for i, d := range p.undecided {
		if i == maxNamedFiles {
			return append(warnings, fmt.Sprintf("%d more such files are not copied. To copy all files of a directory, name the directory",
				len(p.undecided)-i))
		}
		warnings = append(warnings, describeUndecided(d)+", so the file is not copied. "+d.DescribeChoice())
	}
	return warnings
}

// describeValues says what differs in one file.
func describeValues(differences []drift.Difference) string {
	var parts []string
	for _, d := range differences {
		parts = append(parts, d.DescribeValue())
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

// onlyUnpacks reports whether a receiver has the content of a WAR file already, and gets it only to unpack it.
func (p *syncPlan) onlyUnpacks(r *syncReceiver, isFile func(drift.Difference) bool) bool {
	return slices.ContainsFunc(p.differences, func(d drift.Difference) bool { return d.Kind == drift.NotUnpacked && d.Node == r.node && isFile(d) })
}

// listUncopiedPaths returns the requested paths at or beneath which files differ, but none is copied.
func (p *syncPlan) listUncopiedPaths() (paths []string) {
	for i, path := range p.req.Paths {
		isSelected := func(f deploy.SyncedFile) bool { return slices.Contains(f.SelectedBy, i) }
		isCopied := func(r *syncReceiver) bool { return slices.ContainsFunc(r.files, isSelected) }
		if slices.ContainsFunc(p.offered, isSelected) && !slices.ContainsFunc(p.receivers, isCopied) {
			paths = append(paths, path)
		}
	}
	return paths
}

// listBlockingFiles returns the files that prevent a planned move away from the owner, also outside the requested paths.
func (p *syncPlan) listBlockingFiles() (files []string) {
	for _, d := range slices.Concat(p.differences, p.notLoaded) {
		isOlderOnReceiver := p.source == p.owner && (d.State.BlocksMove() || d.Kind == drift.NotLoaded)
		if isOlderOnReceiver || d.Node == p.owner && mayBeOlderOnSource(d) {
			files = append(files, text.WithoutBackticks(d.File))
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

func mayBeOlderOnSource(d drift.Difference) bool {
	return d.State == drift.Ahead || d.State == drift.Undecided || d.State == drift.Diverged
}

// explainNothingToCopy returns the result of a plan without receivers.
func (p *syncPlan) explainNothingToCopy() (api.Reply, error) {
	if len(p.obstacles) > 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, cmp.Or(p.remedy, "make the same change on that member manually. If the service "+
			"runs there, restart it. Then run the command again"), "%s", joinFirst(p.obstacles, ". "))
	}
	if len(p.newer) > 0 && !p.req.SkipNewer {
		return api.Reply{}, api.Errorf(api.CodeRefused, p.adviseOnNewer(), "%s", joinFirst(p.describeNewer(), ". "))
	}

	var reasons, choices []string
	for _, d := range p.undecided {
		if d.State.BlocksMove() {
			reasons, choices = append(reasons, describeUndecided(d)), append(choices, d.DescribeChoice())
		}
	}
	if len(reasons) > 0 && !p.req.SkipNewer {
		return api.Reply{}, api.Errorf(api.CodeRefused, "decide for each file. "+strings.TrimSuffix(joinFirst(choices, " "), "."),
			"%s. Nothing was copied", joinFirst(reasons, "; "))
	}

	message := fmt.Sprintf("group %s has no files to copy from %s. A sync covers only the files that `hactl config drift --list` shows",
		p.req.Group, p.source)
	reply := api.Reply{Message: message, Unchanged: true, Warnings: p.listWarnings(), UncopiedPaths: p.listUncopiedPaths(),
		BlockingFiles: p.listBlockingFiles()}
	if len(reply.UncopiedPaths) > 0 && !p.req.SkipNewer {
		return api.Reply{}, api.Errorf(api.CodeRefused, "make the same change on that member manually", "%s. Nothing was copied", joinFirst(reply.Warnings, ". "))
	}
	return reply, nil
}

// adviseOnNewer names the commands for the first few newer files of one member. They have paths, because --from alone would
// replace other files too.
func (p *syncPlan) adviseOnNewer() string {
	if !p.newer[0].Direction.AdvisesCopy() && len(p.advice) > 0 {
		return api.HintFor(p.advice[len(p.advice)-1]) // The advice about a receiver's files follows that about the source's.
	}

	member := p.newer[0].Node
	var paths []string
	for _, d := range p.newer {
		isCopyable := d.Remedy().IsSync() && d.Direction.AdvisesCopy() && !d.AwaitsOtherFiles
		if d.Node == member && isCopyable && len(paths) < maxNamedFiles && text.QuotePath(d.File) != "" {
			paths = append(paths, d.File)
		}
	}
	if len(paths) == 0 {
		return hintFor(p.newer[0])
	}
	return fmt.Sprintf("to give all members the newer files of %[1]s, run `hactl sync --from %[1]s %[3]s`. To discard the newer files, "+
		"run `hactl sync --from %[2]s %[3]s`", member, p.source, text.QuotePaths(paths))
}

// hintFor returns the remedy for a difference as the hint of an error.
func hintFor(d drift.Difference) string {
	choice := cmp.Or(d.DescribeChoice(), "Run `hactl config drift`.")
	return strings.ToLower(choice[:1]) + strings.TrimSuffix(choice[1:], ".")
}

// checkVersions refuses to give a member the application or the settings of another major version of Tomcat. That member would
// look ready, but could fail to start. Certificates must still be renewed.
func (p *syncPlan) checkVersions() error {
	for _, r := range p.receivers {
		dependsOnVersion := func(f deploy.SyncedFile) bool {
			return filetype.KeyRole(f.Path) == 0 && !p.onlyUnpacks(r, func(d drift.Difference) bool { return d.ID == f.ID })
		}
		for _, d := range p.versions {
			if d.Node == r.node && installation.IsOtherMajorTomcat(d.File, d.NodeValue, d.OwnerValue) && slices.ContainsFunc(r.files, dependsOnVersion) {
				return api.Errorf(api.CodeRefused, "first finish the upgrade of Tomcat on all members. Until then, make each change on every member manually",
					"the files of %s could break the service on %s, because %[1]s has Tomcat %[3]s and %[2]s has Tomcat %[4]s. Nothing was copied",
					d.Owner, d.Node, d.OwnerValue, d.NodeValue)
			}
		}
	}
	return nil
}

// checkDamage refuses to replace an intact key or XML file with a damaged or missing one. isBrokenOn reports whether a receiver's
// version of an XML file is malformed too.
func (p *syncPlan) checkDamage(offered []deploy.SyncedFile, isBrokenOn func(member string, id drift.FileID) bool) error {
	var problems, paths []string
	var intact string
	for _, f := range offered {
		isEmptyKey := f.Stamp != "" && f.Size == 0 && !f.IsRemoved && f.Problem == "" && filetype.KeyRole(f.Path) != 0
		var problem string
		switch {
		case isEmptyKey:
			problem = "is empty"
		case f.IsBrokenXML:
			problem = "is no longer well-formed XML"
		case f.IsNeeded:
			problem = "is missing, although the service needs it"
		default:
			continue
		}
		for _, r := range p.listAffected(f) {
			if !f.IsBrokenXML || !isBrokenOn(r, f.ID) {
				problems = append(problems, fmt.Sprintf("%s is damaged on %s: the file %s", text.WithoutBackticks(f.Path), p.source, problem))
				if intact = cmp.Or(intact, r); intact == r {
					paths = append(paths, f.Path)
				}
				break
			}
		}
	}
	if len(problems) == 0 {
		return nil
	}

	advice := fmt.Sprintf("repair each file on %s before its service restarts. %s still has an earlier version", p.source, intact)
	if words := text.QuotePaths(paths); words != "" {
		advice += fmt.Sprintf(". To return to that version, run `hactl sync --from %s %s`", intact, words)
	}
	return api.Errorf(api.CodeRefused, advice, "%s. Nothing was copied", joinFirst(problems, ". "))
}

// listAffected returns the members that have their own version of a file, and that a sync or its advice would give the source's.
func (p *syncPlan) listAffected(f deploy.SyncedFile) (members []string) {
	for _, d := range p.differences {
		isKept := d.State == drift.Ahead && p.req.From == ""
		isKept = isKept || d.Kind == drift.Extra && d.State != drift.Behind && len(p.req.Paths) == 0
		if d.ID == f.ID && (d.Kind == drift.Changed || d.Kind == drift.Extra) && !isKept {
			members = append(members, d.Node)
		}
	}
	return slices.Compact(members)
}

// checkMoveFrom refuses to move the group away from an owner that has newer files besides those that it receives (L6).
func (p *syncPlan) checkMoveFrom(owner string) error {
	i := slices.IndexFunc(p.receivers, func(r *syncReceiver) bool { return r.node == owner })
	if i < 0 || p.req.AllowOlder {
		return nil
	}

	var files []string
	for _, d := range p.differences {
		if d.Node == owner && mayBeOlderOnSource(d) && !p.receivers[i].receives(d) {
			files = append(files, text.WithoutBackticks(d.File))
		}
	}
	if len(files) == 0 {
		return nil
	}
	return api.Errorf(api.CodeRefused, "first copy or exclude these files as `hactl config drift` shows, or add --allow-older",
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
