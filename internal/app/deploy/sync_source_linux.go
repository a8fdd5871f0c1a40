package deploy

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
)

// ReadSynced describes a file of the source of a sync. It also passes the content to read, unless read is nil or the file
// was removed. targets holds the group's services by resource. Only Location.Files opens the file.
func ReadSynced(id drift.FileID, at drift.Location, targets map[string]Target, read func(io.Reader) error) (SyncedFile, error) {
	f := SyncedFile{ID: id, Path: at.Path}

	// A member that has not unpacked its WAR file would serve the content from that file.
	opened := at.Path
	isInArchive := at.Application != nil && !installation.IsUnpacked(at.Files, *at.Application)
	if isInArchive {
		opened = at.Application.Source
	}

	opened = targets[id.Resource].followPinned(opened)
	control := servicefs.FindControl(opened)
	f.IsNameForeign = !control.IsNameRootsAlone()
	for _, resource := range append([]string{id.Resource}, slices.Sorted(maps.Keys(targets))...) {
		if influence := control.InfluenceOf(targets[resource].user()); influence.CanChange() {
			f.ChangeableBy, f.IsNameTrusted = resource, !influence.CanRedirect
			break
		}
	}

	// An entry stands for a file that Tomcat would create as its user. Whoever owns the archive, that user may have chosen
	// the directory into which it is unpacked.
	isUnpackedByUser := isInArchive && targets[id.Resource].account() != nil
	//safeguard:sync-entry-of-archive
	if isUnpackedByUser {
		f.ChangeableBy, f.IsNameTrusted, f.Permissions.Owner = id.Resource, false, targets[id.Resource].User
	}

	//safeguard:sync-reads-as-root
	file, err := at.Files.Open(opened)
	if err != nil {
		f.IsRemoved = errors.Is(err, fs.ErrNotExist)
		return f, ignoreMissing(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return f, err
	}
	f.Size, f.Stamp, f.Permissions = info.Size(), stampOf(info), permissionsOf(info)
	acl, _ := fsutil.ReadACL(int(file.Fd()))
	f.Permissions.Mode, f.HasACL = limitGroupToACL(f.Permissions.Mode, acl), acl != nil
	if isUnpackedByUser {
		f.Permissions.Owner = targets[id.Resource].User
	}
	if err := f.describeReaders(file, info, targets); err != nil {
		return f, err
	}

	var content io.Reader = file
	if isInArchive {
		entry, size, err := openArchived(file, f.Size, strings.TrimPrefix(at.Path, at.Application.Unpacked+"/"))
		if err != nil {
			f.IsRemoved, f.Size = errors.Is(err, fs.ErrNotExist), 0
			return f, ignoreMissing(err)
		}
		defer entry.Close()
		content, f.Size, f.RealPath = entry, size, at.Path
	} else if servicefs.IsRootsAlone(opened) {
		f.Link, _ = os.Readlink(opened) // The call fails for a regular file.
	}
	if f.Size > MaxFileBytes {
		return f, fmt.Errorf("the file is larger than %s", text.FormatSize(MaxFileBytes))
	}
	if read == nil {
		return f, nil
	}

	if err := read(io.LimitReader(content, f.Size)); err != nil {
		return f, err
	}
	if info, err = file.Stat(); err == nil && stampOf(info) != f.Stamp {
		err = errors.New("the file has changed while it was read")
	}
	return f, err
}

// openArchived opens one entry of a WAR file.
func openArchived(war io.ReaderAt, warSize int64, name string) (content io.ReadCloser, size int64, err error) {
	archive, err := openWAR(war, warSize)
	if err != nil {
		return nil, 0, err
	}
	for _, entry := range archive.File {
		if entry.Name == name {
			content, err = entry.Open()
			return content, int64(entry.UncompressedSize64), err
		}
	}
	return nil, 0, fs.ErrNotExist
}

func stampOf(info fs.FileInfo) string { return fmt.Sprint(fsutil.StampOf(info)) }

func permissionsOf(info fs.FileInfo) Permissions {
	stat := info.Sys().(*syscall.Stat_t)
	p := Permissions{Mode: info.Mode().Perm(), Owner: fmt.Sprint(stat.Uid), Group: fmt.Sprint(stat.Gid)}
	if owner, err := user.LookupId(p.Owner); err == nil {
		p.Owner = owner.Username
	}
	if group, err := user.LookupGroupId(p.Group); err == nil {
		p.Group = group.Name
	}
	return p
}

// restrictLikeParents returns permissions with which a file is as private as the directories above it make it.
func restrictLikeParents(p Permissions, path string) Permissions {
	const othersRead, othersEnter, groupRead, groupEnter = 0o004, 0o001, 0o040, 0o010
	for dir := filepath.Dir(path); dir != "/" && p.Mode&othersRead != 0; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil || info.Mode()&othersEnter != 0 {
			continue
		}

		private := permissionsOf(info)
		p.Owner, p.Group, p.Mode = private.Owner, private.Group, p.Mode&0o700
		if private.Mode&groupEnter != 0 {
			p.Mode |= groupRead | p.Mode>>3&groupEnter
		}
	}
	return p
}

// Spellings returns a path as it is, without the links among its directories, and without any link. It follows only links
// that root controls, so that the service's user cannot widen the paths that an administrator has named.
func (t Target) Spellings(path string) []string {
	all := []string{filepath.Clean(path)}
	if !filepath.IsAbs(path) {
		return all
	}

	path = t.followPinned(all[0])
	if dir, err := asRoot.realPath(filepath.Dir(path)); err == nil {
		all = append(all, filepath.Join(dir, filepath.Base(path)))
	}
	if resolved, err := asRoot.realPath(path); err == nil {
		all = append(all, resolved)
	}
	return all
}
