package tomcat

import (
	"errors"
	"os"
	"slices"
	"testing"

	"hacluster/resources"
)

func TestFindDirectories(t *testing.T) {
	named, other, link := t.TempDir(), t.TempDir(), t.TempDir()+"/latest"
	err := os.Symlink(named, link)
	for _, base := range []string{named, other} {
		const server = `<Server><Service><Engine><Host appBase="apps"/></Engine></Service></Server>`
		err = errors.Join(err, os.Mkdir(base+"/conf", 0o755), os.WriteFile(base+"/conf/server.xml", []byte(server), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		inEnvFile, configured string
		isProtected           bool
		want                  string
	}{
		{other, named, true, other},
		{other, named, false, named},
		{other, "", false, ""},
		{link, named, true, named},
		{"/etc", "", true, ""},
	} {
		unit := resources.StartCheck{Command: []string{"run"}, Env: map[string]string{"CATALINA_BASE": c.inEnvFile}, EnvFiles: []string{"/env"}}
		base, apps := FindDirectories(unit, resources.Spec{CatalinaBase: c.configured}, func(string) bool { return c.isProtected })
		if base != c.want || base != "" && !slices.Equal(apps, []string{base + "/apps"}) {
			t.Errorf("%+v: got %q, %q", c, base, apps)
		}
	}
}
