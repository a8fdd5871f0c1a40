package deploy

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/cluster"
)

// Each stage of a sync is an ordinary upload, in a store inside the upload that holds the received files.
const (
	unpackStage = "unpackApplications" // has only a manifest, with the WAR files whose unpacked files are replaced
	firstStage  = "installKnownFiles"
	secondStage = "installNewlyNamedFiles"
)

func (s Store) stagesOf(upload string) Store {
	return Store{Dir: s.path(upload, ""), keptDir: s.keptPath(upload)}
}

// runSync carries out the actions of a sync. Each of them can be interrupted and repeated.
func (s Store) runSync(job Job) (result Result, err error) {
	stages := s.stagesOf(job.Upload)
	switch job.Action {
	case PreviewSync, SealSync:
		return s.checkStage(job, firstStage)
	case InstallSync:
		return result, stages.installStage(firstStage)
	case FinishSync:
		if !exists(stages.path(secondStage, manifestFile)) {
			if result, err = s.checkStage(job, secondStage); err != nil {
				return result, err
			}
		}
		return result, stages.installStage(secondStage)
	}

	for _, stage := range []string{secondStage, firstStage} {
		m, err := stages.readManifest(stage)
		if err == nil {
			err = stages.restore(stage, m)
		} else if errors.Is(err, errFilesGone) {
			continue // A stage changes nothing before it has a manifest.
		}
		if err != nil {
			return result, err
		}
	}
	return result, nil
}

// A syncStep is one entry of a stage's manifest, with the file from which it follows.
type syncStep struct {
	manifestItem
	from SyncItem
}

// checkStage checks the files of a stage. Except in a preview, it also seals the stage.
func (s Store) checkStage(job Job, stage string) (Result, error) {
	steps, err := job.Sync.plan(job.Action == PreviewSync)
	if err != nil {
		return Result{}, err
	}
	var m manifest
	check := Job{Action: Preview, Upload: job.Upload, Target: job.Target, Sync: job.Sync}
	for _, step := range steps {
		m.Files = append(m.Files, step.manifestItem)
		check.Files = append(check.Files, cluster.DeployedFile{Name: filepath.Base(step.from.Destination), Size: step.from.Size,
			SHA256: step.SHA256})
	}
	// The leader cannot keep a certificate together with a key that is excluded from the comparison.
	for _, target := range job.Sync.Targets { // order-free: fills a set
		for _, path := range target.Paths {
			if filetype.KeyRole(path) != 0 {
				check.KeyFiles = append(check.KeyFiles, target.followPinned(path))
			}
		}
	}
	unpacked, err := job.Sync.findEditedArchives(m)
	if err != nil {
		return Result{}, err
	}
	if err := checkSyncKeepsSharedData(m, unpacked, job.Target.SharedData); err != nil {
		return Result{}, err
	}

	store := s
	if job.Action != PreviewSync {
		store, check.Action, check.Upload = s.stagesOf(job.Upload), Seal, stage
		if exists(store.path(stage, previousDir)) {
			return Result{}, errors.New("the files have already been installed")
		}
		if err := errors.Join(store.Discard(stage), store.create(stage), store.writeManifest(unpackStage, unpacked)); err != nil {
			return Result{}, err
		}
		if job.Sync.IsFollowUp {
			if err := s.markFollowUp(job.Upload); err != nil {
				return Result{}, err
			}
		}
		for i, step := range steps {
			if !step.hasContent() {
				continue
			}
			if err := os.Link(s.path(job.Upload, strconv.Itoa(step.from.Number)), store.path(stage, strconv.Itoa(i))); err != nil {
				return Result{}, err
			}
		}
	}

	result, err := store.checkManifest(check, m)
	for i := range result.Details {
		result.Details[i].IsRemoved = steps[i].IsRemoved
	}
	return result, err
}

// plan returns one step for each real path that changes. WAR files come before the files in their unpacked directories.
func (job *SyncJob) plan(isPreview bool) (steps []syncStep, err error) {
	indexOf := map[string]int{}
	for _, item := range job.Items {
		target := job.Targets[item.Target]
		placements, err := job.choosePlacements(item)
		if err != nil {
			return nil, err
		}
		if item.ChangeableBy != "" {
			target.User, target.Groups = job.Targets[item.ChangeableBy].User, job.Targets[item.ChangeableBy].Groups
		}

		for _, p := range placements {
			if p.Link == "" && (item.isOtherVersionAt(p.Path) || item.isLinkToPackageAt(p.Path)) {
				link, _ := os.Readlink(p.Path)
				if p.ReplacesLink = link != ""; !p.ReplacesLink {
					return nil, refuse("install the new version on this member manually, and run the command again",
						"%s would replace the file of another version, %s", item.RealPath, fsutil.EvalLinks(p.Path))
				}
			}
			if p, err = target.claimWelcomePage(p, isPreview); err != nil {
				return nil, err
			}
			f, err := target.place(p)
			if err != nil {
				return nil, err
			}
			f.SHA256 = item.SHA256
			if f.hasContent() {
				f.File.Readers = job.findReaders(item, f.Path)
			}

			// A file can be compared under several names. The name that root has chosen decides.
			switch i, isKnown := indexOf[f.Path]; {
			case !isKnown:
				indexOf[f.Path], steps = len(steps), append(steps, syncStep{f, item})
			case steps[i].File.Writer != nil && f.File.Writer == nil:
				steps[i] = syncStep{f, item}
			}
		}
	}
	slices.SortStableFunc(steps, func(a, b syncStep) int { return cmp.Compare(b.Directory.Path, a.Directory.Path) })
	return steps, nil
}

// isOtherVersionAt reports whether links lead from a path to the name of another version than the source's, such as
// app-3.11.jar or releases/3.11/app.jar. The new content must not get that name.
func (f SyncedFile) isOtherVersionAt(path string) bool {
	own := fsutil.EvalLinks(path)
	differs := func(own, source string) bool {
		return filepath.Base(own) != filepath.Base(source) && releaseSuffix.MatchString("-"+filepath.Base(own))
	}
	if f.RealPath == "" || own == path || filetype.KeyRole(own) != 0 {
		return false
	}
	isArchive := filepath.Ext(own) == ".jar" || filepath.Ext(own) == ".war"
	return differs(own, f.RealPath) || isArchive && differs(filepath.Dir(own), filepath.Dir(f.RealPath))
}

// packageDirs lists where the distribution's packages have their files. Tests replace it.
var packageDirs = []string{"/usr/share", "/usr/lib"}

func isInPackageDir(path string) bool {
	return slices.ContainsFunc(packageDirs, func(dir string) bool { return fsutil.IsBeneath(path, dir) })
}

// isLinkToPackageAt reports whether a path is a link to the file of a package, and the source has its content elsewhere. Other
// programs use that file, and the next update would overwrite the new content.
func (f SyncedFile) isLinkToPackageAt(path string) bool {
	link, _ := os.Readlink(path)
	own := fsutil.EvalLinks(path)
	return link != "" && own != f.RealPath && isInPackageDir(own)
}

// sameOwnerRemedy is the advice if an account would gain a right on the receiver.
const sameOwnerRemedy = "check the content of the file. Then give the file and its directory the same owner and mode on both members"

// certbotNumber matches the end of a name in certbot's archive, which each member counts by itself.
var certbotNumber = regexp.MustCompile(`(/archive/[^/]+/[a-z]+)\d+\.pem$`)

// choosePlacements decides what is written for one file, and with whose rights.
func (job *SyncJob) choosePlacements(item SyncItem) ([]Placement, error) {
	target := job.Targets[item.Target]
	fileAt := func(path string) Placement {
		p := item.Permissions
		if !exists(filepath.Dir(path)) {
			p = item.InNewDirectory
		}
		return Placement{Path: path, Remove: item.IsRemoved, IsTrusted: item.IsListed, Owner: p.Owner, Group: p.Group, Mode: p.Mode}
	}
	file, pinned := fileAt(item.Destination), target.followPinned(item.Destination)

	// A path that the service has chosen is written by its user, even within the directories that root has assigned to it.
	//safeguard:sync-named-by-service
	if item.IsNamedByService {
		canWrite := target.account() != nil && servicefs.FindControl(pinned).InfluenceOf(target.user()).CanChange()
		if !canWrite || item.ChangeableBy != "" && item.ChangeableBy != item.Target {
			return nil, refuse("check the path. Then add it to [[group.files]] with `hactl config edit`, or copy the file manually",
				"only a file that the user of resource %s can edit names %s, so it can be written only with that user's rights", item.Target, item.Destination)
		}
		file.AsUser, file.IsTrusted = true, false
		return []Placement{file}, nil
	}

	// What a service's user may have written must end up only where that user could have put it.
	//safeguard:sync-user-content
	if item.ChangeableBy != "" {
		service := job.Targets[item.ChangeableBy]
		influence := servicefs.FindControl(pinned).InfluenceOf(service.user())
		isCreatedByRoot := item.IsNameTrusted && !exists(file.Path)
		if !influence.CanChange() && !isCreatedByRoot {
			return nil, refuse(sameOwnerRemedy,
				"the user of resource %s can change %s on the source, but not on this member", item.ChangeableBy, item.Path)
		}

		// Root's own files can be beneath a directory of the user, as an application is in webapps. Only root can replace them.
		isCreatedByUser := item.Permissions.Owner == service.User && !isCreatedByRoot
		file.AsUser = isCreatedByUser || influence.CanReplace || influence.CanWrite
		file.IsForUser = !isCreatedByRoot
		return []Placement{file}, nil
	}

	//safeguard:sync-third-account
	if item.IsNameForeign && servicefs.IsRootsAlone(pinned) {
		return nil, refuse(sameOwnerRemedy, "an account other than root can create %s on the source, but not on this member", item.Path)
	}

	// The content goes through a link that this member has already.
	ownLink, _ := os.Readlink(file.Path)
	hasSameLink := certbotNumber.ReplaceAllString(ownLink, "$1") == certbotNumber.ReplaceAllString(item.Link, "$1")
	_, err := os.Stat(file.Path)
	isLinked := hasSameLink && err == nil && !item.isOtherVersionAt(file.Path)
	isAssigned := item.IsListed || target.isTrusted(pinned)
	if item.Link == "" || isLinked || !isAssigned || !servicefs.IsRootsAlone(filepath.Dir(pinned)) {
		return []Placement{file}, nil
	}

	// Root has made a new link, in a place that only root controls on both members.
	link, linked := file, item.Link
	link.Link, link.Owner, link.Group = item.Link, "", ""
	if !filepath.IsAbs(linked) {
		linked = filepath.Join(fsutil.EvalLinks(filepath.Dir(pinned)), linked)
	}
	isPackaged := isInPackageDir(linked)
	keepsTarget := item.KeepsTarget || isPackaged || job.namesThisMember(linked)
	if keepsTarget && exists(linked) {
		return []Placement{link}, nil
	}
	if isPackaged {
		return nil, refuse("install the package that has this file", "%s is a link to %s, which is missing", item.Path, linked)
	}
	file = fileAt(linked)
	file.IsTrusted = true
	return []Placement{file, link}, nil
}

// namesThisMember reports whether a file that is not compared yet, such as a site that is not enabled, may have per-node values.
func (job *SyncJob) namesThisMember(path string) bool {
	const maxTextBytes = 1 << 20
	content, _ := servicefs.FS{}.ReadFile(path, maxTextBytes)
	isText := !slices.Contains(content, 0)
	return isText && slices.ContainsFunc(job.OwnNames, func(name string) bool {
		isFound, _ := regexp.Match(`(?im)^[^#\n]*\b`+regexp.QuoteMeta(name)+`\b`, content)
		return name != "" && isFound
	})
}

// findEditedArchives returns the WAR files that stay, although a manifest changes their unpacked directories.
func (job *SyncJob) findEditedArchives(m manifest) (archives manifest, err error) {
	for _, target := range job.Targets { // order-free: the applications are independent
		for _, app := range target.Applications {
			if !slices.ContainsFunc(job.Items, func(item SyncItem) bool { return fsutil.IsBeneath(item.Destination, app.Unpacked) }) {
				continue
			}
			f, err := target.place(Placement{Path: app.Source})
			if err != nil {
				return archives, err
			}
			if !slices.ContainsFunc(m.Files, func(other manifestItem) bool { return other.Path == f.Path }) {
				archives.Files = append(archives.Files, f)
			}
		}
	}
	return archives, nil
}

func (s Store) installStage(stage string) error {
	m, stageErr := s.readManifest(stage)
	archives, archivesErr := s.readManifest(unpackStage)
	if err := cmp.Or(stageErr, archivesErr); err != nil {
		return err
	}

	// A file can be compared under several names. If the first stage has replaced it, the copy from that stage must stay.
	replaced := m.Files
	if first, err := s.readManifest(firstStage); err == nil && stage != firstStage {
		replaced = slices.DeleteFunc(slices.Clone(replaced), func(f manifestItem) bool {
			return slices.ContainsFunc(first.Files, func(other manifestItem) bool { return other.Path == f.Path })
		})
	}
	if err := s.keepReplaced(stage, replaced); err != nil {
		return err
	}
	for _, f := range archives.Files {
		if err := s.unpackIfNeeded(f); err != nil {
			return describe("unpacking", f.Path, err)
		}
	}
	return s.install(stage, m)
}

// unpackIfNeeded does what the next start of Tomcat would do. That start would otherwise discard the edited files.
func (s Store) unpackIfNeeded(f manifestItem) error {
	if state := findUnpackState(f.Path, f.Directory.Path); state != installation.NotUnpacked && state != installation.Stale {
		return nil
	}

	// The unpacked files belong to the service's user, who must therefore be allowed to read the archive.
	war, err := f.Account.resolve(f.Path)
	if err != nil {
		return err
	}
	defer war.close()
	if !war.is(unix.S_IFREG) {
		return errors.New("it is not a regular file")
	}
	if err := f.Account.checkRead(war); err != nil {
		return err
	}

	all := workspaces{}
	defer all.close()
	staged, err := all.stage(f.Directory)
	if err != nil {
		return err
	}
	owner := cmp.Or(f.Account, &account{UID: os.Geteuid(), GID: os.Getegid()})
	if err := unpack(war.path(), staged, *owner, 0o750); err != nil {
		return err
	}
	if err := s.keepRemoved(unpackStage, manifest{Files: []manifestItem{f}}, func(manifestItem) bool { return false }); err != nil {
		return err
	}
	return errors.Join(f.removeCompiledPages(""), all.publish(f.Directory))
}
