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

// assets are what a page loads. A browser keeps them, already compiled, and asks for index.html only: that names their
// edition, which changes with their content.
type assets struct {
	http.Handler
	index, edition string
}

func loadAssets() assets {
	all, err := fs.Sub(static, "static")
	var names []string
	if err == nil {
		names, err = fs.Glob(all, "*")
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
	if err != nil {
		panic(err) // the folder is part of the program
	}
	edition := hex.EncodeToString(sum.Sum(nil)[:6])
	return assets{http.FileServerFS(all), strings.ReplaceAll(index, "EDITION", edition), edition}
}

// serveIndex is the page itself.
func (f assets) serveIndex(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprint(w, f.index)
}

// serveFile is what belongs to it. An agent that was upgraded meanwhile has other files by the same names.
func (f assets) serveFile(w http.ResponseWriter, r *http.Request) {
	if r.PathValue("edition") == f.edition {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	r.Header.Del("Range") // anybody may ask, and a thousand ranges in each request take the time of the heartbeats
	r.URL.Path = "/" + r.PathValue("file")
	f.ServeHTTP(w, r)
}
