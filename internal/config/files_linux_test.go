package config

import (
	"slices"
	"testing"

	"hacluster/internal/app/installation"
)

func TestListUncompared(t *testing.T) {
	const (
		app   = `{ name = "app", type = "process", command = ["/opt/app"] }`
		cache = `{ name = "cache", type = "process", command = ["/opt/cache"] }`
		disk  = `{ name = "disk", type = "script", start = ["/bin/true"], stop = ["/bin/true"], status = ["/bin/true"] },
			{ name = "app", type = "process", command = ["/opt/app"], depends_on = "disk" }`
	)
	tomcat := []installation.Installation{{Resource: "app", Kind: installation.Tomcat}}
	apache := func(module string) []installation.Installation {
		return []installation.Installation{{Resource: "app", Kind: installation.Apache, ConfigSources: []string{"mods-enabled/" + module}}}
	}
	for name, c := range map[string]struct {
		resources, files string
		found            []installation.Installation
		want             []string
	}{
		"Tomcat and a cache": {resources: app + "," + cache, found: tomcat},
		"Apache":             {resources: app, found: apache("ssl.load")},
		"Apache with PHP":    {resources: app, found: apache("php8.2.load"), want: []string{"the PHP files of resource app"}},
		"Jetty":              {resources: app, want: []string{"the files of resource app"}},
		"Jetty as a jar": {resources: app, want: []string{"the files of resource app"},
			found: []installation.Installation{{Resource: "app", Kind: installation.Jar, Applications: []installation.Application{{Name: "start"}}}}},
		"a disk that moves":        {resources: disk + "," + cache, want: []string{"the files of resource app"}},
		"a disk and a listed file": {resources: disk, files: `files = [{ paths = ["/etc/shop.pem"] }]`, want: []string{"the files of resource app"}},
		"the comparison is off":    {resources: app, files: `files = [{ exclude = ["*"] }]`},
		"files are selected":       {resources: app, files: `files = [{ paths = ["/opt/jetty"] }]`},
	} {
		text := "name = 'c'\n[[group]]\nname = 'web'\nresource = [" + c.resources + "]\n" + c.files
		parsed, err := ParseCluster("cluster.toml", []byte(text), Environment{})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, o := range parsed.Groups[0].ListUncompared(c.found) {
			got = append(got, o.Path)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
