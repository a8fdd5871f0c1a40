package drift

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

const (
	// An application may keep a million uploads beside its code, and the other files must still be compared.
	maxApplicationEntries = 20_000
	maxDirectoryEntries   = 3_000
	maxApplicationFiles   = maxFiles / 2
	maxSkippedDirectories = 1_000
	// maxRelativeDirBytes limits the path of a directory within an application, which the key of each entry repeats.
	maxRelativeDirBytes = 512
	// packageSettleTime is how long a package manager may take to record a file that it has replaced.
	packageSettleTime = 30 * time.Minute
)

// reader reads the files of one group, and hashes only those that have changed. Its guard protects the fields after meter.
type reader struct {
	guard     fsutil.HangGuard
	meter     progressMeter
	differ    []Selector
	cache     map[string]fileDigest // by key
	crowded   map[string]bool       // the directories with more than maxDirectoryEntries, by key
	latest    *reading
	foundData []string // see Config.FoundData
}

// read describes the selected files. configured opens the paths of the tables.
func (r *reader) read(ctx context.Context, configured servicefs.FS, tables []Files, all []installation.Installation) (*reading, error) {
	if differ := automaticSet(tables, nil).Differ; r.cache == nil || !slices.Equal(differ, r.differ) {
		r.differ, r.cache, r.crowded = differ, map[string]fileDigest{}, map[string]bool{}
	}
	out := &reading{began: time.Now(), versions: map[string]string{}, tables: tables, installations: all}
	out.Version = InventoryVersion
	out.Files, out.Skipped, out.matchedDirs = map[string]File{}, map[string]bool{}, map[string][]string{}
	defer func() {
		maps.DeleteFunc(r.cache, func(key string, _ fileDigest) bool { return out.Files[key].Sum == absent })
		maps.DeleteFunc(r.crowded, func(key string, _ bool) bool { return !out.Skipped[key] })
	}()

	for _, table := range tables {
		if err := r.addTable(ctx, out, table.fileSystem(configured), table); err != nil {
			return nil, err
		}
	}
	for _, in := range all {
		if err := r.addInstallation(ctx, out, in); err != nil {
			return nil, err
		}
	}
	r.latest = out
	return out, nil
}

// addTable adds the files of one [[group.files]] table.
func (r *reader) addTable(ctx context.Context, out *reading, files servicefs.FS, table Files) error {
	if len(table.Paths) > 0 && !slices.Contains(out.Sources, "") {
		out.Sources = append(out.Sources, "")
	}
	found, err := fileSet{Files: table}.list(ctx, files, maxFiles-len(out.Files), &r.meter.steps)
	if err != nil {
		return err
	}
	out.matchedDirs[""] = append(out.matchedDirs[""], found.matchedDirs...)
	for _, o := range found.omitted {
		out.omit(FileID{Name: o.Path}.key(), o.Why)
	}
	for _, path := range slices.Sorted(maps.Keys(found.files)) {
		key := FileID{Name: path}.key()
		file, err := r.describe(ctx, out, files, key, found.files[path])
		if why := explainLasting(err); why != "" {
			out.omitFile(key, why)
			continue
		}
		if err != nil {
			return err
		}
		file.IsListed = true
		out.Files[key] = file
	}
	return nil
}

// addInstallation adds the files and versions of one service.
func (r *reader) addInstallation(ctx context.Context, out *reading, in installation.Installation) error {
	// Two members that see none of their applications would appear to be equal.
	for _, path := range slices.Sorted(maps.Keys(in.Omitted)) {
		isListed := slices.ContainsFunc(out.tables, func(table Files) bool { return table.Selects(path) })
		if !isListed && !IsExcluded(out.tables, path) && !isExcludedWithParents(out.tables, path) {
			out.omit(installedKey(in, path), in.Omitted[path])
		}
	}

	out.Sources = append(out.Sources, in.Resource)
	out.addLinkedDirs(in)
	r.addRegistry(out, in)
	for name, version := range in.Versions {
		if version != "" && !IsExcluded(out.tables, name) {
			out.versions[name] = version
		}
	}

	listed, err := automaticSet(out.tables, in.Paths).list(ctx, in.Files, maxFiles+reservedFiles-len(out.Files), &r.meter.steps)
	if err != nil {
		return err
	}
	out.matchedDirs[in.Resource] = listed.matchedDirs
	for _, o := range listed.omitted {
		out.omit(installedKey(in, o.Path), o.Why)
	}
	found, assets := listed.files, map[string]fs.FileInfo{}
	for _, app := range in.Applications {
		isData := app.IsStatic && isExcludedWithParents(out.tables, app.Source) // A <Context> can publish uploads.
		if app.Form == installation.FormDirectory && !isData && !IsExcluded(out.tables, app.Source) {
			if err := r.listProgramFiles(out, in, app, found, assets); err != nil {
				return err
			}
		}
	}

	// Assets get the room that the code leaves. The outermost come first, because an omission can cover a whole directory.
	for _, path := range slices.SortedFunc(maps.Keys(assets), compareDepth) {
		if len(out.Files)+len(found) < maxApplicationFiles {
			found[path] = assets[path]
		} else {
			out.omitFile(installedKey(in, path), whyTooManyFiles)
		}
	}

	for path, info := range found {
		key := out.keyOf(in, path)
		file, isListed := out.Files[key]
		if !isListed {
			if file, err = r.describeInstalled(ctx, out, in, key, info); err != nil {
				return err
			}
		}
		if file.Sum == absent {
			continue
		}
		if fsutil.ContainsPath(in.TLSFiles, path) {
			file.IsTLS, file.Expiry = true, in.CertificateExpiry(path)
		}
		if file.IsTLS && file.Sum == unreadable {
			out.noteOmission(path, whyDenied)
		}
		out.Files[key] = file
	}

	if err := r.addUnitFiles(ctx, out, in); err != nil {
		return err
	}
	out.markSpareFiles(in)
	r.addImportedCertificates(out, in)
	if err := r.addNamedFiles(ctx, out, in); err != nil {
		return err
	}

	for _, app := range in.Applications {
		if err := r.addEdits(ctx, out, in, app); err != nil {
			return err
		}
	}
	return nil
}

func compareDepth(a, b string) int {
	const separator = string(filepath.Separator)
	return cmp.Or(cmp.Compare(strings.Count(a, separator), strings.Count(b, separator)), cmp.Compare(a, b))
}

func installedKey(in installation.Installation, path string) string {
	return FileID{Resource: in.Resource, Name: in.Name(path)}.key()
}

// keyOf returns the key for a file of an installation. If a table has selected the file, it is compared only once.
func (r *reading) keyOf(in installation.Installation, path string) string {
	if key := (FileID{Name: path}).key(); r.Files[key].IsListed {
		return key
	}
	return installedKey(in, path)
}

// listProgramFiles adds the code and the settings of an application that has no WAR file to found, and its images to assets.
func (r *reader) listProgramFiles(out *reading, in installation.Installation, app installation.Application, found, assets map[string]fs.FileInfo) error {
	root, remaining := app.Source, maxApplicationEntries
	for queue := []string{"."}; len(queue) > 0; {
		relDir := queue[0]
		queue = queue[1:]
		dir := filepath.Join(root, relDir)
		key := installedKey(in, dir)

		if len(out.Skipped) >= maxSkippedDirectories {
			out.omit(installedKey(in, root), whyTooManyFiles)
			return nil
		}
		isTooDeep := len(relDir) > maxRelativeDirBytes
		if r.crowded[key] || isTooDeep || remaining <= 0 || len(out.Files)+len(found) > maxApplicationFiles {
			out.omit(key, whyTooManyFiles)
			continue
		}
		r.meter.steps.Add(1)
		entries, err := in.Files.ReadDir(dir)
		if servicefs.IsMissing(err) {
			continue
		}
		r.crowded[key] = len(entries) > maxDirectoryEntries || errors.Is(err, servicefs.ErrTooManyEntries)
		if r.crowded[key] {
			err = servicefs.ErrTooManyEntries
		}
		if why := explainLasting(err); why != "" {
			out.omit(key, why)
			continue
		}
		if err != nil {
			return err
		}

		remaining -= len(entries)
		for _, entry := range entries {
			relPath, path := filepath.Join(relDir, entry.Name()), filepath.Join(dir, entry.Name())
			switch {
			case IsExcluded(out.tables, path), relDir == "." && isOtherApplication(in, path):
			case entry.IsDir() && fsutil.IsBeneath(relPath, "WEB-INF"): // The code comes first, in case the limits are reached.
				queue = slices.Insert(queue, 0, relPath)
			case isLeftover(path):
			case entry.IsDir():
				queue = append(queue, relPath)
			case entry.Mode().IsRegular() && installation.IsProgramFile(filepath.ToSlash(relPath)):
				found[path] = entry
			case entry.Mode().IsRegular() && app.IsAsset(path):
				assets[path] = entry
			}
		}
	}
	return nil
}

// isOtherApplication reports whether an entry of an appBase is an application of its own. With docBase="", the appBase is one too.
func isOtherApplication(in installation.Installation, path string) bool {
	isInAppBase := slices.ContainsFunc(in.AppBases, func(apps installation.AppBase) bool { return apps.Dir == filepath.Dir(path) })
	isApplication := func(app installation.Application) bool { return app.Source == path || app.Unpacked == path }
	return isInAppBase && (installation.IsBundledName(filepath.Base(path)) || slices.ContainsFunc(in.Applications, isApplication))
}

// addEdits adds the files of an unpacked application that no longer match its WAR file.
func (r *reader) addEdits(ctx context.Context, out *reading, in installation.Installation, app installation.Application) error {
	archiveKey := out.keyOf(in, app.Source)
	archive, isCompared := out.Files[archiveKey]
	if app.Unpacked == "" || !isCompared {
		return nil
	}
	archive.Unpacked, archive.Root = installedKey(in, app.Unpacked), in.FindRootState(app)
	out.Files[archiveKey] = archive
	if archive.Root != "" { // The welcome page is no edit of the application.
		return nil
	}

	edits, checked, err := installation.FindEdits(ctx, in.Files, app)
	out.checkedFiles += checked
	edits = slices.DeleteFunc(edits, func(e installation.Edit) bool { return IsExcludedBelow(out.tables, app.Unpacked, e.Path) })
	why := explainLasting(err)
	switch {
	case errors.Is(err, zip.ErrFormat): // The WAR file may be half copied, which its own checksum shows.
		out.Skipped[archive.Unpacked] = true
		return nil
	case errors.Is(err, installation.ErrArchiveTooLarge), len(edits) > maxDirectoryEntries:
		why = whyTooManyFiles
	case why == "" && err != nil && !servicefs.IsMissing(err):
		return err
	}
	if why != "" {
		out.omit(archive.Unpacked, why)
		return nil
	}

	for _, edit := range edits {
		if edit.IsAdded { // The application may have written the file, so it must not stop a patch.
			out.noteOmission(edit.Path, "it is not part of the WAR file")
			continue
		}
		key := installedKey(in, edit.Path)
		info, err := in.Files.Stat(edit.Path)
		if err != nil || !info.Mode().IsRegular() {
			info = nil
		}
		file, err := r.describeInstalled(ctx, out, in, key, info)
		if err != nil {
			return err
		}
		if out.skips(key) {
			continue
		}
		if file.Sum == absent {
			file = File{Sum: removed, changeTime: out.began}
		}
		file.IsPackaged = false
		out.Files[key] = file
	}
	return nil
}

// describeInstalled is describe for a file that no administrator has selected, so it may be unreadable.
func (r *reader) describeInstalled(ctx context.Context, out *reading, in installation.Installation, key string, info fs.FileInfo) (File, error) {
	file, err := r.describe(ctx, out, in.Files, key, info)
	if servicefs.IsDenied(err) {
		return File{Sum: unreadable, access: fsutil.DescribeAccess(info), changeTime: fsutil.ChangeTime(info)}, nil
	}
	if errors.Is(err, servicefs.ErrTooManyEntries) {
		out.omitFile(key, whyTooManyFiles)
		return File{}, nil
	}
	return file, err
}

// describe returns the entry for a file, and reads the file only if its metadata has changed. info is nil if it is absent.
func (r *reader) describe(ctx context.Context, out *reading, files servicefs.FS, key string, info fs.FileInfo) (File, error) {
	r.meter.steps.Add(1)
	if len(out.Files) >= maxFiles+reservedFiles || out.keyBytes+len(key) > maxKeyBytes+maxKeyBytes/maxFiles*reservedFiles {
		return File{}, servicefs.ErrTooManyEntries
	}
	out.keyBytes += len(key)
	if info == nil {
		return File{}, nil
	}

	path := out.path(key)
	digest, isCached := r.cache[key]
	if !isCached || digest.stamp != fsutil.StampOf(info) {
		previous := digest
		var err error
		digest, err = digestFile(ctx, files, path, info, r.differ)
		if errors.Is(err, fs.ErrNotExist) { // The file was just removed, perhaps by a deployment.
			return File{}, nil
		}
		if err != nil {
			return File{}, err
		}

		// On Windows, a copy can even inherit the change time of its source.
		if isWindows && isCached && r.latest != nil && digest.sum != previous.sum {
			digest.changedAfter = r.latest.began
		}
	}

	if !digest.isPackaged && digest.packageCheckedAt.Before(digest.changeTime.Add(packageSettleTime)) {
		digest.isPackaged = slices.ContainsFunc(out.installations, func(in installation.Installation) bool { return in.IsPackaged(path) })
		digest.packageCheckedAt = out.began
	}
	r.cache[key] = digest
	if info.Size() > maxHashedBytes {
		out.noteOmission(path, "it is larger than 1 GiB, so only its size is compared")
	}

	changeTime := slices.MaxFunc([]time.Time{digest.changeTime, digest.changedAfter}, time.Time.Compare)
	isOptional := func(in installation.Installation) bool { return in.IsOptional(path) }
	return File{Sum: digest.sum, sharedSum: digest.sharedSum, PerNode: digest.perNode, IsPackaged: digest.isPackaged, changeTime: changeTime,
		access: fsutil.DescribeAccess(info), IsOptional: digest.isPackaged && slices.ContainsFunc(out.installations, isOptional)}, nil
}

// readEntries returns the entries of a file, or nil if it is not text. It never discloses a file that is not compared.
// displayed is Request.Displayed.
func (r *reader) readEntries(key string, displayed []string, perNode *regexp.Regexp) ([]Entry, error) {
	if r.latest != nil && parseKey(key).IsRegistryKey() {
		return r.latest.readRegistryEntries(key, perNode), nil
	}
	digest, isSelected := r.cache[key]
	if !isSelected || r.latest == nil {
		return nil, nil
	}
	file, isUnit := r.latest.path(key), false
	for _, in := range r.latest.installations {
		if in.Resource != parseKey(key).Resource {
			continue
		}
		if !in.MayShowValues(file) {
			return nil, nil
		}
		isUnit = in.IsUnit(file)
	}

	text, audience, err := readText(digest.files, file)
	if err != nil {
		return nil, err
	}

	// Let the link's target determine the format. If a private key were parsed as properties, its lines would be
	// disclosed as property names. On Windows, no link was followed.
	if isProperties(file) && !isWindows {
		if file, err = filepath.EvalSymlinks(file); err != nil {
			return nil, err
		}
	}
	parser := entryParser{private: isWindows || audience != servicefs.Everyone, isRootOnly: audience == servicefs.OnlyRoot, perNode: perNode,
		keyPassword: keyPasswordPattern(r.latest.installations), displayed: displayed}
	parse := parser.parse
	if isUnit {
		parse = parser.parseUnit
	}
	entries, _ := parse(file, text)
	if len(entries) > maxSentEntries {
		return nil, nil
	}
	if r.latest.mayHaveAnySecret(key) {
		for i, entry := range entries {
			entries[i].Display, entries[i].IsKeySecret = Hidden, !strings.HasPrefix(entry.Key, lineKeyPrefix)
		}
	}
	if len(displayed) > 0 {
		entries = slices.DeleteFunc(entries, func(e Entry) bool { return !parser.displays(e.Key) })
	}
	return entries, nil
}

// maxSentEntries keeps the entries of a file within the size of one message.
const maxSentEntries = 10_000
