package drift

import (
	"path/filepath"
	"slices"
	"testing"

	"hacluster/internal/app/installation"
)

func TestNormalDifferencesRaiseNothing(t *testing.T) {
	for name, c := range map[string]struct {
		file, owner, standby string
		differs              bool
	}{
		"route":         {"a.xml", `<Engine jvmRoute="a"/>`, `<Engine jvmRoute="b"/>`, false},
		"route option":  {"setenv.sh", `O="-DjvmRoute=a -Xmx1g"`, `O="-DjvmRoute=b -Xmx1g"`, false},
		"own address":   {"a.xml", `<C address="192.0.2.1" db="192.0.2.1"/>`, `<C address="192.0.2.2" db="192.0.2.1"/>`, false},
		"own name":      {"a.properties", "url=http://N1.example/", "url=http://n2.example/", false},
		"order":         {"a.properties", "a=0\na=1\nb=2", "b=2\na=0\na=1", false},
		"comments":      {"setenv.sh", "# old\r\n\r\nA=1\r\n", "A=1\n", false},
		"heap":          {"setenv.sh", `O="-DjvmRoute=a -Xmx1g"`, `O="-DjvmRoute=b -Xmx2g"`, true},
		"no route":      {"a.xml", `<Engine jvmRoute="a"/>`, `<Engine/>`, true},
		"other address": {"a.properties", "db=192.0.2.10", "db=192.0.2.20", true},
		"last value":    {"a.properties", "a=0\na=1", "a=1\na=0", true},
		"one more line": {"setenv.sh", "A=1\nB=2", "#\nA=1", true},
		"not a comment": {"a.css", "#a {}", "#b {}", true},
	} {
		owner, standby := newPair(t, Files{Paths: []string{"etc"}})
		owner.write(t, "etc/"+c.file, c.owner)
		standby.write(t, "etc/"+c.file, c.standby)
		if got := standby.scan(t); (len(got) > 0) != c.differs {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestInstallationIsComparedWithoutPaths(t *testing.T) {
	owner, standby := newPair(t, Files{Except: []string{"idm.properties"}, Require: true})
	install := func(n *node, java string) {
		n.installed = []installation.Installation{{Resource: "tomcat", Paths: []string{filepath.Join(n.dir, "conf"), filepath.Join(n.dir, "lib")},
			Versions: map[string]string{"Java": java}}}
	}
	install(owner, "17")
	if got := standby.detector.Scan(t.Context()); len(got.Compared)+len(got.Differences) > 0 {
		t.Errorf("the standby's installation is not visible: %+v", got)
	}

	install(standby, "17")
	for _, name := range []string{"server.xml.2026-01-01", "server.xml~", "web.xml.dpkg-dist", "key.pem.bak", "n1.example.pem"} {
		owner.write(t, "conf/"+name, "x")
	}
	if got := standby.detector.Scan(t.Context()); len(got.Compared) != 2 || len(got.Differences) > 0 {
		t.Errorf("want Java and server.xml without differences: %+v", got)
	}

	install(standby, "21")
	owner.write(t, "lib/jakarta.xml.bind.jar", "x")
	var got []string
	for _, d := range standby.detector.Scan(t.Context()).Differences {
		got = append(got, filepath.Base(d.File)+" "+string(d.Kind))
		if d.Required {
			t.Errorf("%s is in no table, but blocks a switchover", d.File)
		}
	}
	if !slices.Equal(got, []string{"Java version", "jakarta.xml.bind.jar missing"}) {
		t.Errorf("got %q", got)
	}
}
