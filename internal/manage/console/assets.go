package console

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
)

//go:embed static
var static embed.FS

// assets serves the embedded files. Their URLs contain an edition, which is a digest of all files, so
// browsers can cache everything except index.html indefinitely.
type assets struct {
	fileServer     http.Handler
	index, edition string
}

// loadAssets reads the embedded files. It panics on errors, which only a broken build can cause.
func loadAssets() assets {
	all, err := fs.Sub(static, "static")
	if err != nil {
		panic(err)
	}
	names, err := fs.Glob(all, "*")
	if err != nil {
		panic(err)
	}
	sum, index := sha256.New(), ""
	for _, name := range names {
		text, err := fs.ReadFile(all, name)
		if err != nil {
			panic(err)
		}
		fmt.Fprintf(sum, "%s %d %s", name, len(text), text)
		if name == "index.html" {
			index = string(text)
		}
	}
	edition := hex.EncodeToString(sum.Sum(nil)[:6])
	return assets{
		fileServer: http.FileServerFS(all),
		index:      strings.ReplaceAll(index, "EDITION", edition),
		edition:    edition,
	}
}

// serveIndex serves index.html.
func (a assets) serveIndex(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprint(w, a.index)
}

// serveFile serves any other file. A request for another edition, as happens during an upgrade, gets the
// current file, which must not be cached under that URL.
func (a assets) serveFile(w http.ResponseWriter, r *http.Request) {
	if r.PathValue("edition") == a.edition {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	// Unauthenticated requests with thousands of ranges would take enough CPU time to delay heartbeats.
	r.Header.Del("Range")
	r.URL.Path = "/" + r.PathValue("file")
	a.fileServer.ServeHTTP(w, r)
}
