package appdata

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"time"
)

// byproductDir matches the name of a directory for logs, caches, temporary files or backups.
var byproductDir = regexp.MustCompile(`(?i)^(logs?|caches?|te?mp|backups?)$`)

// A Survey describes what a mirror of a directory would copy.
type Survey struct {
	Files, Bytes int64
	IsIncomplete bool     // The time has run out, so the directory is larger.
	Byproducts   []string // The subdirectories at the top that users probably do not need after a move.
}

// SurveyDirectory measures a directory for a few seconds. It reads no file, and follows no link.
func SurveyDirectory(dir string) (s Survey) {
	deadline := time.Now().Add(searchTime)
	_ = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if s.IsIncomplete = time.Now().After(deadline); s.IsIncomplete {
			return fs.SkipAll
		}
		if err != nil {
			return nil // The service may have removed the file.
		}

		if entry.IsDir() && filepath.Dir(name) == dir && byproductDir.MatchString(entry.Name()) {
			s.Byproducts = append(s.Byproducts, name)
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			s.Files, s.Bytes = s.Files+1, s.Bytes+info.Size()
		}
		return nil
	})
	return s
}

// EstimateCopy returns how long the first copy takes between ordinary virtual machines on a network of 1 Gbit/s.
func (s Survey) EstimateCopy() time.Duration {
	const bytesPerSecond, filesPerSecond = 50 << 20, 2000
	return time.Duration(1+s.Bytes/bytesPerSecond+s.Files/filesPerSecond) * time.Second
}
