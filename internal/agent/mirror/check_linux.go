package mirror

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/catalog"
	"hacluster/resources/driver"
)

const (
	// sampleSize and sampleTime limit the search for files that only one member has. A file that it misses is set aside later.
	sampleSize = 1000
	sampleTime = 3 * time.Second
)

// Check handles CheckRPC. It changes nothing.
func Check(ctx context.Context, _ string, r CheckRequest) (CheckResult, error) {
	result, err := fsutil.ReadGuarded(ctx, r.Directory.Path, func(string) (CheckResult, error) { return check(ctx, r) })
	p, isProblem := errors.AsType[problem](err)
	switch {
	case isProblem:
		return CheckResult{Problem: p.Message}, nil
	case errors.Is(err, errUnmounted):
		return CheckResult{Problem: catalog.New(catalog.MirrorUnmounted, "path", r.Directory.Path)}, nil
	case errors.Is(err, unix.EROFS):
		return CheckResult{Problem: describeError(r.Directory.Path, err)}, nil
	}
	return result, err
}

func check(ctx context.Context, r CheckRequest) (result CheckResult, _ error) {
	dir := r.Directory.Path
	if err := checkApplications(ctx, r); err != nil {
		return result, err
	}
	accounts, err := listAccounts(ctx, r.Directory.Services)
	if err != nil {
		return result, err
	}

	p, err := openPlace(dir, nil)
	if errors.Is(err, fs.ErrNotExist) && len(accounts) > 0 {
		result.IsMissing = true
		if len(r.OtherFiles) > 0 {
			result.Lacked = displayName(string(r.OtherFiles[0].Path))
		}
		return result, nil
	}
	if err != nil {
		return result, err
	}
	defer p.close()

	owner, err := p.selectOwner(accounts)
	if err != nil {
		return result, err
	}
	if _, err := p.readRecord(""); err != nil {
		return result, err
	}
	if result.Problem, err = owner.checkUnit(ctx, dir); err != nil {
		return result, err
	}

	// The service can redirect these accesses only within the directory.
	root, err := os.OpenRoot(pathIn(p.dir, "."))
	if err != nil {
		return result, err
	}
	defer root.Close()
	result.NewestFiles = sampleFiles(root, r.LeftOut)
	for _, other := range r.OtherFiles {
		// Some programs that copy files round their times to two seconds.
		if info, err := root.Lstat(string(other.Path)); err != nil || other.ModifiedAt.Sub(info.ModTime()) > 2*time.Second {
			result.Lacked = displayName(string(other.Path))
			break
		}
	}
	return result, nil
}

// checkApplications refuses a directory in which a deployment or Tomcat changes files on the standby too.
func checkApplications(ctx context.Context, r CheckRequest) error {
	dir := r.Directory.Path
	for _, s := range r.Directory.Services {
		if !s.Kind.AcceptsDeployments() {
			continue
		}
		in, err := driver.DescribeInstallation(ctx, s)
		if err != nil {
			return err
		}

		var deployed []string
		for _, base := range in.AppBases {
			deployed = append(deployed, base.Dir)
		}
		for _, app := range in.Applications {
			if app.Unpacked != "" && fsutil.IsBeneath(dir, fsutil.EvalLinks(app.Unpacked)) {
				return newProblem(catalog.ShareInApplication, "directory", dir, "application", app.Unpacked)
			}
			if !app.IsStatic { // A static application may be the directory of the uploads.
				deployed = append(deployed, app.Source)
			}
		}
		for _, name := range deployed {
			if name != "" && fsutil.IsBeneath(fsutil.EvalLinks(name), dir) {
				return newProblem(catalog.MirrorHasApplication, "path", dir, "application", displayName(name))
			}
		}
	}
	return nil
}

// sampleFiles returns the newest files that it finds in time.
func sampleFiles(root *os.Root, leftOut []string) (files []FileStamp) {
	trim := func() {
		slices.SortFunc(files, func(a, b FileStamp) int {
			return cmp.Or(b.ModifiedAt.Compare(a.ModifiedAt), slices.Compare(a.Path, b.Path))
		})
		files = files[:min(len(files), sampleSize)]
	}

	deadline := time.Now().Add(sampleTime)
	leftOut = append(slices.Clip(leftOut), homeName, "lost+found")
	_ = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case time.Now().After(deadline):
			return fs.SkipAll
		case err != nil: // The service may have removed the file.
		case slices.Contains(leftOut, name) && entry.IsDir():
			return fs.SkipDir
		case entry.Type().IsRegular() && !slices.Contains(leftOut, name):
			if info, err := entry.Info(); err == nil {
				files = append(files, FileStamp{Path: []byte(name), ModifiedAt: info.ModTime()})
			}
			if len(files) > 2*sampleSize {
				trim()
			}
		}
		return nil
	})
	trim()
	return files
}
