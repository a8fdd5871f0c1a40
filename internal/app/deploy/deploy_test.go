package deploy

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/cluster"
)

// makeWAR returns an uncompressed archive whose entries all contain "content".
func makeWAR(names ...string) string {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for _, name := range names {
		w, _ := archive.CreateHeader(&zip.FileHeader{Name: name})
		w.Write([]byte("content"))
	}
	archive.Close()
	return b.String()
}

var newWAR = makeWAR("WEB-INF/", "WEB-INF/web.xml", "index.jsp")

func checkText(war string) (int64, error) { return CheckWAR(strings.NewReader(war), int64(len(war))) }

func TestCheckWAR(t *testing.T) {
	if size, err := checkText(newWAR); err != nil || size != 14+3*blockBytes {
		t.Errorf("a valid archive: %d, %v", size, err)
	}
	for name, war := range map[string]string{
		"login page": "<html>",
		"empty":      makeWAR(),
		"truncated":  newWAR[:len(newWAR)-10],
		"wrong CRC":  strings.Replace(newWAR, "content", "CONTENT", 1),
		"escaping":   makeWAR("a/../../b"),
	} {
		if _, err := checkText(war); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}

	var names []string
	for i := range maxDirectoryBytes/60000 + 1 {
		names = append(names, fmt.Sprintf("%060000d", i))
	}
	if _, err := checkText(makeWAR(names...)); !errors.Is(err, installation.ErrArchiveTooLarge) {
		t.Errorf("a huge directory: %v", err)
	}
}

func FuzzCheckWAR(f *testing.F) {
	f.Add(newWAR)
	f.Fuzz(func(t *testing.T, war string) {
		if size, err := checkText(war); err == nil && (size <= 0 || size > maxUnpackedBytes) {
			t.Errorf("accepted with the size %d", size)
		}
	})
}

func TestCheckFiles(t *testing.T) {
	for name, isValid := range map[string]bool{"idm.war": true, "../idm.war": false, "a\n.war": false, "key.pem": false, "": false} {
		if err := CheckFiles([]cluster.DeployedFile{{Name: name, SHA256: strings.Repeat("0", 64)}}); (err == nil) != isValid {
			t.Errorf("%q: %v", name, err)
		}
	}
}
