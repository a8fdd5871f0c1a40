package drift

import (
	"archive/zip"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
)

func TestStandbyNeedsAJavaThatCanLoadItsApplication(t *testing.T) {
	const classFor21 = "\xca\xfe\xba\xbe\x00\x00\x00\x41"
	var war strings.Builder
	archive := zip.NewWriter(&war)
	entry, _ := archive.Create("WEB-INF/classes/a/Shop.class")
	entry.Write([]byte(classFor21))
	archive.Close()

	for _, app := range []installation.Application{{Form: installation.FormWAR, Source: testWAR}, {Form: installation.FormDirectory, Source: "shop"}} {
		for _, c := range []struct {
			owner, standby string
			isTooOld       bool
		}{{"25.0.1", "17.0.9", true}, {"25.0.1", "21.0.1", false}, {"17.0.9", "17.0.8", false}, {"17.0.9", "25.0.1", false}} {
			p := newTomcatPair(t)
			for n, version := range map[*node]string{p.n1: c.owner, p.n2: c.standby} {
				n.write(t, testWAR, war.String())
				n.write(t, "shop/WEB-INF/classes/a/Shop.class", classFor21)
				n.installed[0].Applications = []installation.Application{{Name: "idm", Form: app.Form, Source: n.path(app.Source)}}
				n.installed[0].Versions = map[string]string{"Java of tomcat": version}
				n.detector.Observe(n.state)
			}
			p.scan()

			got := p.n2.detector.CheckJava("idm")
			if isTooOld := got.Why.Code == catalog.CheckJavaTooOld && got.Resource == "tomcat"; isTooOld != c.isTooOld {
				t.Errorf("%s, %+v: got %+v", app.Form, c, got)
			}
			if got := p.n1.detector.CheckJava("idm"); !got.IsZero() {
				t.Errorf("%s, %+v: the owner reports %+v", app.Form, c, got)
			}
		}
	}
}

func TestUpdateSinceTheLastRunIsReported(t *testing.T) {
	p := newServingPair(t)
	expect := func(want ...string) {
		t.Helper()
		p.wait(time.Minute)
		if got := p.n1.detector.FileReport("idm").UpdatedPrograms; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	p.n1.installed[0].Versions = map[string]string{"Java of tomcat": "17.0.8", "Tomcat of tomcat": "10.1.55.0"}
	p.startTomcat(p.n1, tomcatWorks)
	expect()

	// The running process still has the previous Java.
	p.n1.installed[0].Versions = map[string]string{"Java of tomcat": "17.0.9", "Tomcat of tomcat": "10.1.55.0"}
	expect("Java")
	p.restartAgent(p.n1)
	expect("Java")
	p.startTomcat(p.n1, tomcatFails)
	expect("Java")
	p.startTomcat(p.n1, tomcatWorks)
	expect()
}
