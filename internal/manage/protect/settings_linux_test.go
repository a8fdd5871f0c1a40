package protect

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

func TestSettingsDirectoriesGiveTheServiceNoRight(t *testing.T) {
	nobody, err := user.Lookup("nobody")
	if os.Geteuid() != 0 || err != nil {
		t.Skip("needs root")
	}
	root := t.TempDir()
	setup := exec.Command("sh", "-ec", `umask 022; chmod 755 . ..
		for dir in etc/guacamole etc/ssh etc/cron.d etc/ssl/certs etc/vault etc/packaged etc/named etc/tomcat10 'etc/a*' \
			home/.shop home/.ssh home/.busy home/.many srv; do mkdir -p "$dir" && touch -d yesterday "$dir/file"; done
		mkdir etc/empty; chmod 600 etc/ssh/file etc/vault/file; chgrp `+nobody.Gid+` etc/packaged/file
		touch home/.busy/file; (cd home/.many && touch -d yesterday $(seq 300)); ln -s ../etc/named home/.link; chown -hR nobody home`)
	setup.Dir = root
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	search := settingsSearch{etc: root + "/etc", home: root + "/home", user: nobody, startedAt: time.Now().Add(-time.Hour),
		isPackaged: func(dir string) bool {
			return slices.Contains([]string{"ssh", "cron.d", "ssl", "packaged"}, filepath.Base(dir))
		}}

	// Each case is the name of an application, or an option.
	for name, want := range map[string]string{
		"guacamole": "/etc/guacamole", "shop##2": "/home/.shop", "packaged": "/etc/packaged", "-Dconf=@/etc/named/": "/etc/named",
		"vault": "not /etc/vault", "busy": "not /home/.busy", "many": "not /home/.many",
		"ssh": "", "cron.d": "", "link": "", "a*": "", ".": "", "..": "", "empty": "", "tomcat10": "", "ROOT": "",
		"-Dx=@/etc": "", "-Dx=@/etc/ssl/certs": "", "-Dx=@/etc/../srv": "", "-Dx=@/etc/named/file": "",
	} {
		in := installation.Installation{Paths: []string{root + "/etc/tomcat10"}, Applications: []installation.Application{{Name: name}}}
		var got string
		for _, dir := range search.find(in, []string{strings.Replace(name, "@", root, 1)}) {
			if dir.Obstacle != "" {
				got += "not "
			}
			got += strings.TrimPrefix(dir.Path, root)
		}
		if got != want {
			t.Errorf("%s: found %q, want %q", name, got, want)
		}
	}
}

func TestSettingsDirectoriesAreProposedAndShown(t *testing.T) {
	service := Service{Unit: "tomcat10.service", Kind: resources.KindTomcat,
		SettingsDirs: []SettingsDir{{Path: "/etc/guacamole"}, {Path: "/home/tomcat/.wiki"}, {Path: "/etc/vault", Obstacle: "it is closed"}}}
	g := Group{Request: Request{Name: "web", VIP: netip.MustParsePrefix("10.0.0.5/24"), Standby: cluster.StandbyCold},
		Resources: []Resource{{Service: service, Name: "tomcat"}},
		Data:      &appdata.Result{Directories: []appdata.Directory{{Path: "/home/tomcat/.wiki/pages"}}}}

	parsed, err := config.ParseCluster("cluster.toml", []byte(NewConfig("shop")+g.TOML()), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	if tables := parsed.Groups[0].Files; len(tables) != 1 || !slices.Equal(tables[0].Paths, []string{"/etc/guacamole"}) {
		t.Errorf("the tables are %+v", tables)
	}
	if !drift.IsExcluded(parsed.Groups[0].Files, "/etc/guacamole/guacamole.properties.dpkg-dist") {
		t.Error("the leftover of a package update would be compared")
	}
	if summary := g.DescribeCompared(); !strings.Contains(summary, "/etc/guacamole") || !strings.Contains(summary, "[[group.files]]") {
		t.Errorf("the summary is %q", summary)
	}
	if g.WarnOfUncompared(parsed.Groups[0]); !strings.Contains(strings.Join(g.Warnings, ""), "/etc/vault") {
		t.Errorf("the warnings are %q", g.Warnings)
	}
}

func TestSettingsAtTheTopOfADataDirectoryAreProposed(t *testing.T) {
	if _, err := user.Lookup("nobody"); os.Geteuid() != 0 || err != nil {
		t.Skip("needs root")
	}
	home := t.TempDir()
	setup := exec.Command("sh", "-ec", `umask 022; chmod 755 . ..; mkdir jobs
		touch shop.conf closed.conf report.csv jobs/1.xml state.xml 'a*.xml'; touch -d yesterday installed.xml
		chmod 600 closed.conf; ln -s /etc/passwd link.conf; chown nobody state.xml installed.xml; echo x >state.xml`)
	setup.Dir = home
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	g := Group{Resources: []Resource{{Service: Service{Processes: appdata.Service{User: "nobody"}}}}}
	g.findData(t.Context(), Machine{ListSettings: listSettingsFiles, SearchData: func(context.Context, []appdata.Service, []string) appdata.Result {
		return appdata.Result{Directories: []appdata.Directory{{Path: home, Example: "report.csv"}}}
	}})
	if got := strings.Join(g.DataWarnings(), ""); !strings.Contains(got, home+"/report.csv") {
		t.Errorf("the warning names no file: %q", got)
	}

	g.LocalData = []string{home}
	if got := g.listProposedDirs(); !slices.Equal(got, []string{home + "/installed.xml", home + "/shop.conf"}) {
		t.Errorf("proposed: %q", got)
	}
	if g.warnOfUncomparedSettings(); len(g.Warnings) != 1 || !strings.Contains(g.Warnings[0], "state.xml") {
		t.Errorf("the warnings are %q", g.Warnings)
	}

	g.LocalData, g.SharedData = nil, []string{home}
	if got := g.listProposedDirs(); len(got) > 0 {
		t.Errorf("proposed on a share: %q", got)
	}
}
