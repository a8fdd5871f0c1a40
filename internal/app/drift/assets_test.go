package drift

import (
	"fmt"
	"testing"

	"hacluster/internal/app/installation"
)

func newDirectoryPair(t *testing.T, app installation.Application) pair {
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "webapps/app/index.html", "page")
		app.Form, app.Source = installation.FormDirectory, n.path("webapps/app")
		n.installed[0].Applications = []installation.Application{app}
	}
	p.scan()
	return p
}

func TestImagesOfAnApplicationDirectoryAreCompared(t *testing.T) {
	for _, c := range []struct {
		app  installation.Application
		want []string
	}{
		{installation.Application{Name: "shop"}, []string{"logo.png behind", "robots.txt behind", "terms.pdf behind"}},
		{installation.Application{Name: "ROOT", IsStatic: true}, []string{"logo.png behind", "robots.txt behind", "terms.pdf behind"}},
		{installation.Application{Name: "photos", IsStatic: true}, nil},
	} {
		p := newDirectoryPair(t, c.app)
		for _, name := range []string{"img/logo.png", "robots.txt", "terms.pdf", "img/uploads/1.png", "images/thumbs/1.png", "files/1.pdf"} {
			p.n1.write(t, "webapps/app/"+name, "content")
		}
		p.expect(c.want...)
	}
}

func TestManyImagesDoNotHideAChangeOfThePages(t *testing.T) {
	p := newDirectoryPair(t, installation.Application{Name: "shop"})
	p.n1.write(t, "webapps/app/z/y/x/page.jsp", "new")
	for i := range maxApplicationFiles + 1 {
		p.n1.write(t, fmt.Sprintf("webapps/app/img/%d/%d.png", i%3, i), "")
	}
	report := p.n2.detector.Compare(t.Context(), "idm", "n1")
	if last := report.Differences[len(report.Differences)-1]; last.File != p.n2.path("webapps/app/z/y/x/page.jsp") || len(report.Omitted) == 0 {
		t.Errorf("the last difference is %+v, and the omissions are %v", last, report.Omitted)
	}
}
