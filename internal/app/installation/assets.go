package installation

import (
	"path/filepath"
	"regexp"
)

var (
	// assetFile matches the images, fonts and documents of a site in the places where builds put them.
	assetFile = regexp.MustCompile(`(?i)^robots\.txt$|` +
		`^((img|images?|icons|fonts|css|styles|static|assets|resources|themes?)/.*|[^/]*)\.(png|jpe?g|gif|svg|ico|webp|woff2?|[ot]tf|eot|pdf)$`)
	thumbnailDirectory = regexp.MustCompile(`(?i)thumb[^/]*/`)
)

// IsAsset reports whether a file, which need not exist, is an image, a font or a document that belongs to the pages of an
// application without a WAR file. A directory without code only publishes files, often uploads, unless it is the root application.
func (app Application) IsAsset(path string) bool {
	rest, isInside := relativeTo(app.Source, path)
	if !isInside || app.Form != FormDirectory || app.IsStatic && app.Name != "ROOT" {
		return false
	}
	rest = filepath.ToSlash(rest)
	return assetFile.MatchString(rest) && !dataDirectory.MatchString(rest) && !thumbnailDirectory.MatchString(rest)
}
