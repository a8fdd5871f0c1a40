//go:build !linux

package servicefs

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
)

// Describe describes up to MaxBatchFiles files, whose names are relative to dir. contentBytes is their expected total size
// if the caller needs their CRC32, and otherwise negative.
func (f FS) Describe(ctx context.Context, dir string, names []string, contentBytes int64) ([]Description, error) {
	if contentBytes >= 0 {
		defer throttle(ctx, time.Now())
	}
	all, buffer := make([]Description, len(names)), make([]byte, 64<<10)
	describe := func(path string) (Description, error) {
		info, err := f.Stat(path)
		switch {
		case err != nil:
			return describeFailure(err)
		case !info.Mode().IsRegular():
			return Description{State: Missing}, nil
		case contentBytes < 0:
			return Description{Stamp: fsutil.StampOf(info)}, nil
		}
		file, err := f.Open(path)
		if err != nil {
			return describeFailure(err)
		}
		d, err := describeContent(file, buffer)
		d.Stamp = fsutil.StampOf(info) // Only Stat adds the change time.
		return d, err
	}
	for i, name := range names {
		var err error
		if all[i], err = describe(filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func hashSection(ctx context.Context, sum resumableHash, _ Algorithm, file *os.File, offset, length int64) error {
	defer throttle(ctx, time.Now())
	_, err := io.Copy(sum, io.NewSectionReader(file, offset, length))
	return err
}

// throttle takes the place of a low priority, because there is no helper process. It sleeps as long as the work has
// taken. The limit keeps a slow disk from counting twice.
func throttle(ctx context.Context, began time.Time) {
	clock.Sleep(ctx, min(time.Since(began), 50*time.Millisecond))
}
