package deploy

import (
	"bytes"
	"crypto/tls"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

const (
	maxPEMBytes = 64 << 10
	maxPEMFiles = 500
)

// pemFiles holds the content of certificates and keys by path.
type pemFiles map[string][]byte

// checkKeyPairs refuses to replace only one half of a certificate and its private key. Tomcat starts with such files and
// logs no error, but every handshake fails. It knows only unencrypted PEM files in the directories of the destinations
// and among keyFiles.
func (s Store) checkKeyPairs(upload string, m manifest, keyFiles []string) error {
	before, uploaded := pemFiles{}, pemFiles{}
	for i, f := range m.Files {
		uploaded.read(f.Path, s.path(upload, strconv.Itoa(i)))
		if bytes.Contains(uploaded[f.Path], []byte("ENCRYPTED")) {
			return nil
		}
		if uploaded[f.Path] != nil {
			before.readDir(filepath.Dir(f.Path))
		}
	}
	for _, path := range keyFiles {
		if file, err := openEntry(path); err == nil {
			if file.is(unix.S_IFREG) && len(uploaded) > 0 {
				before.read(fsutil.EvalLinks(path), file.path())
			}
			file.close()
		}
	}
	after := maps.Clone(before)
	maps.Copy(after, uploaded)

	for _, f := range m.Files {
		if other := before.findOtherHalf(f.Path); other != "" && after.findOtherHalf(f.Path) == "" {
			return refuse("copy the certificate and its private key in one command. If each member has its own key, exclude the certificate too", "the new %s does not match %s", f.Path, other)
		}
	}
	return nil
}

// findOtherHalf returns the key of a certificate, the certificate of a key, or "". One file may hold both.
func (files pemFiles) findOtherHalf(path string) string {
	for other, content := range files {
		_, asCertificate := tls.X509KeyPair(files[path], content)
		_, asKey := tls.X509KeyPair(content, files[path])
		if asCertificate == nil || asKey == nil {
			return other
		}
	}
	return ""
}

// readDir adds the regular files of a directory. Files that cannot be read are left out.
func (files pemFiles) readDir(path string) {
	dir, err := openDir(path)
	if err != nil {
		return
	}
	defer dir.close()

	_ = forEachChild(dir, 0, func(name string) error {
		if entry, err := dir.open(name); err == nil {
			defer entry.close()
			if entry.is(unix.S_IFREG) && len(files) < maxPEMFiles {
				files.read(filepath.Join(path, name), entry.path())
			}
		}
		return nil
	})
}

func (files pemFiles) read(path, source string) {
	f, err := os.OpenFile(source, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer f.Close()

	content, _ := io.ReadAll(io.LimitReader(f, maxPEMBytes))
	if bytes.Contains(content, []byte("-----BEGIN ")) {
		files[path] = content
	}
}
