package main

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
)

// maxArchiveFileSize limits each file in an archive, in bytes. Longer files lose their beginning.
const maxArchiveFileSize = 8 << 20

// writeArchive creates a tar.gz archive that contains the files under dir, and returns its size. It never
// overwrites an existing file.
func writeArchive(path, dir string, files map[string]string, at time.Time) (size int64, err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return 0, usagef("choose another file name", "the file %s already exists", path)
	}
	if err != nil {
		return 0, fmt.Errorf("writing the archive: %w", err)
	}
	packed := gzip.NewWriter(f)
	archive := tar.NewWriter(packed)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := files[name]
		text = text[max(0, len(text)-maxArchiveFileSize):]
		err = errors.Join(err, archive.WriteHeader(&tar.Header{Name: dir + "/" + name, Mode: 0o600,
			Size: int64(len(text)), ModTime: at}))
		_, e := archive.Write([]byte(text))
		err = errors.Join(err, e)
	}
	err = errors.Join(err, archive.Close(), packed.Close())
	if info, e := f.Stat(); e == nil {
		size = info.Size()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, errors.Join(fmt.Errorf("writing the archive: %w", err), os.Remove(path))
	}
	return size, nil
}

// redactor removes secrets and control characters from text.
type redactor struct {
	known *strings.Replacer
	// results holds what redactLabeled has returned. Its patterns are slow, and most texts recur in each group and on each node.
	results map[string]string
}

func newRedactor(values []string) redactor {
	var pairs []string
	slices.SortFunc(values, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), strings.Compare(a, b)) })
	for _, v := range slices.Compact(values) {
		if len(v) < secret.MinRedactLength {
			continue
		}
		for range 3 { // Match the plain value and up to two levels of JSON escaping.
			pairs = append(pairs, v, schema.Hidden)
			quoted, _ := json.Marshal(v)
			v = string(quoted[1 : len(quoted)-1])
		}
	}
	return redactor{strings.NewReplacer(pairs...), map[string]string{}}
}

var jsonString = regexp.MustCompile(`"(?:\\.|[^"\\])*"`)

// redactFile removes the known secrets from a file, and also values with a label such as "password=".
func (rd redactor) redactFile(name, content string) string {
	switch {
	case strings.HasSuffix(name, "/cluster.toml"): // config.Redact knows the keys, which only look like labels.
		return rd.redact(content)
	case strings.HasSuffix(name, ".json") && json.Valid([]byte(content)):
		// Each string is decoded, so that escapes hide no secret and the file stays valid.
		return jsonString.ReplaceAllStringFunc(content, func(quoted string) string {
			var value string
			_ = json.Unmarshal([]byte(quoted), &value) // The file is valid, and an error would leave the value empty.
			encoded, _ := json.Marshal(rd.redactLabeled(value))
			return string(encoded)
		})
	}
	return rd.redactLabeled(content)
}

// redactLabeled is like redact, but also removes the values with a label, session IDs and Java options.
func (rd redactor) redactLabeled(text string) string {
	result, isKnown := rd.results[text]
	if !isKnown {
		result = secret.RedactJavaLog(secret.Redact(rd.redact(text)))
		rd.results[text] = result
	}
	return result
}

func (rd redactor) redact(text string) string {
	text = secret.RedactKeys(rd.known.Replace(text), schema.Hidden)
	return strings.Map(func(r rune) rune { // A terminal would interpret control characters.
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return ' '
		}
		return r
	}, text)
}
