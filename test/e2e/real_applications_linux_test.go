//go:build release

package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"mime/multipart"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/test/lab"
)

// These tests protect applications from Debian's archive. Their administrator does only what the output of a command or
// the manual says.

const formContentType = "application/x-www-form-urlencoded"

// A packagedApplication describes a single server that runs a Debian package.
type packagedApplication struct {
	Package  string
	Layout   shopLayout // Its Archive is the WAR file or page that the test deploys.
	StartURL string
	PageURL  string // The page that the deployment changes.

	// Build returns the content of the Archive in which that page has the given text. It is nil if the Archive is the page.
	Build func(s *packagedSite, text string) []byte
}

// A packagedSite lends the procedures of the shop's administrator to another application.
type packagedSite struct {
	*shopSite
	app packagedApplication
}

// newPackagedSite installs the application on both members and starts it on the first. It is not protected yet.
func newPackagedSite(t *testing.T, app packagedApplication) *packagedSite {
	t.Helper()
	shop := &shopSite{tomcatSite: newEmptySite(t, siteOptions{Cold: true}), shopOptions: shopOptions{Layout: app.Layout}}
	s := &packagedSite{shopSite: shop, app: app}
	t.Cleanup(s.reportState)

	results := make(chan error)
	for _, node := range members {
		go func() { results <- s.System(node).InstallPackages(s.ctx, app.Package) }()
	}
	s.must(errors.Join(<-results, <-results))

	for _, node := range members {
		s.installLayout(node)
		if app.Build != nil {
			s.must(s.System(node).WriteFile(app.Layout.Archive, app.Build(s, "The first edition"), 0o644))
		}
	}
	s.addReceiver()
	s.startSingleServer()
	return s
}

func (s *packagedSite) startSingleServer() {
	s.t.Helper()
	s.run(members[0], "systemctl enable --now "+s.Layout.Unit)
	s.waitStartPage(s.newBrowserAt(s.addr(members[0])))
}

func (s *packagedSite) waitStartPage(user siteBrowser) {
	s.t.Helper()
	s.within(shopWaitLimit, "the start page works", func() (bool, string) {
		_, err := user.get(s.app.StartURL)
		return err == nil, fmt.Sprint(err)
	})
}

func (s *packagedSite) protect(flags string) string {
	s.t.Helper()
	return s.run(members[0], fmt.Sprintf("hactl protect %s --address %s --group %s %s", s.Layout.Unit, s.VIP, Group, flags))
}

// findAdvice returns the first group of a pattern in the output of a command.
func (s *packagedSite) findAdvice(output, pattern string) string {
	s.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(unwrapLines(output))
	if match == nil {
		s.t.Fatalf("nothing matches %s in:\n%s", pattern, output)
	}
	return match[1]
}

func (s *packagedSite) expectNoClaim(output, pattern string) {
	s.t.Helper()
	if claim := regexp.MustCompile(pattern).FindString(unwrapLines(output)); claim != "" {
		s.t.Errorf("%q is not true in:\n%s", claim, output)
	}
}

// doPlannedWork performs a switchover, a deployment and a patch night, and returns their output. It calls visit
// before, between and after them.
func (s *packagedSite) doPlannedWork(visit func()) (output string) {
	s.t.Helper()
	s.waitHealthy()
	visit()
	for _, work := range []func() string{s.switchOver, s.deployPage, s.patchNight} {
		output += work()
		s.waitHealthy()
		visit()
	}
	return output
}

func (s *packagedSite) switchOver() string {
	owner := s.owner()
	output := s.run(owner, "hactl switchover --yes --wait")
	if s.owner() == owner {
		s.t.Fatal("the group has not moved")
	}
	return output
}

const deployedText = "The second edition"

func (s *packagedSite) deployPage() string {
	node, file := members[0], "/root/"+path.Base(s.Layout.Archive)
	command, content := "hactl deploy --yes "+file, []byte(deployedText)
	if s.app.Build != nil {
		content = s.app.Build(s, deployedText)
	} else {
		command += " --to " + s.Layout.Archive
	}
	s.must(s.System(node).WriteFile(file, content, 0o644))

	// The directories of a package belong to root, so the administrator has to allow them.
	output, err := s.try(node, command)
	if err != nil {
		line := s.findAdvice(output, `(deploy_dirs = \[.*?\])`)
		s.run(node, "hactl config export | sed '/^ *unit = /a "+line+"' >/root/cluster.toml && hactl apply /root/cluster.toml")
		output = s.run(node, command)
	}

	s.expectDeployedPage()
	return output
}

func (s *packagedSite) expectDeployedPage() {
	s.t.Helper()
	if page, err := s.newBrowser().get(s.app.PageURL); page != deployedText {
		s.t.Errorf("a client does not get the deployed page: %.200q, %v", page, err)
	}
}

func (s *packagedSite) patchNight() (output string) {
	s.patchBothMembers("--reboot", "--", s.prepareUpdate(1))
	for _, node := range members {
		output += s.runScript(node, "cat "+patchLog)
	}
	return output
}

// cutPowerOfOwner calls visit when the other member has taken over, and again when the group is back on the first.
func (s *packagedSite) cutPowerOfOwner(visit func()) {
	s.t.Helper()
	owner := s.owner()
	s.must(s.Lab.Node(owner).PowerCut())
	s.waitStartPage(s.newBrowser())
	s.expectDeployedPage()
	visit()

	s.must(s.PowerOn(owner))
	s.waitHealthy()
	s.switchOver()
	s.expectDeployedPage()
	visit()
}

// ---- Tomcat's examples

const (
	examplesDir   = "/usr/share/tomcat10-examples/examples"
	examplesPage  = "jsp/dates/date.jsp"
	examplesLogin = "jsp/security/protected/"
)

// The cluster recognizes tomcatExamples as a part of Tomcat, but takes tomcatExamplesWAR for the user's own application.
var tomcatExamples = packagedApplication{
	Package: "tomcat10-examples",
	Layout: shopLayout{Name: "examples", Update: "update_debian", Unit: "tomcat10",
		Archive: examplesDir + "/" + examplesPage, Settings: "/etc/tomcat10/context.xml"},
	StartURL: "http://app.example:8080/examples/",
	PageURL:  "http://app.example:8080/examples/" + examplesPage,
}

var tomcatExamplesWAR = packagedApplication{
	Package: "tomcat10-examples",
	Layout: shopLayout{Name: "examples_war", Update: "update_debian", Unit: "tomcat10",
		Archive: siteAppDir + "demo.war", Settings: "/etc/tomcat10/context.xml"},
	StartURL: "http://app.example:8080/demo/",
	PageURL:  "http://app.example:8080/demo/" + examplesPage,
	Build:    (*packagedSite).packExamples,
}

func (s *packagedSite) packExamples(text string) []byte {
	dir, files := os.DirFS(s.hostPath(members[0], examplesDir)), map[string]string{}
	s.must(fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(dir, name)
		files[name] = string(content)
		return err
	}))
	files[examplesPage] = text
	delete(files, "META-INF/context.xml") // It admits only local clients. Debian overrides it too.

	war, err := buildArchive(files)
	s.must(err)
	return war
}

func (s *packagedSite) isLoggedInToExamples(user siteBrowser) bool {
	s.t.Helper()
	page, err := user.get(s.app.StartURL + examplesLogin + "index.jsp")
	s.must(err)
	return strings.Contains(page, "You are logged in as remote user")
}

func (s *packagedSite) logInToExamples() siteBrowser {
	s.t.Helper()
	user := s.newBrowser()
	if s.isLoggedInToExamples(user) {
		s.t.Fatal("the page needs no login")
	}

	form := strings.NewReader("j_username=demo&j_password=demo")
	_, err := user.send(http.MethodPost, s.app.StartURL+examplesLogin+"j_security_check", formContentType, form)
	s.must(err)
	if !s.isLoggedInToExamples(user) {
		s.t.Fatal("the login has failed")
	}
	return user
}

// Tomcat's form login survives planned work with the line that the manual recommends. The application keeps no
// files, so the cluster must not ask about any.
func TestTomcatExamplesKeepLogins(t *testing.T) {
	t.Parallel()
	t.Run("package", func(t *testing.T) { testExamplesKeepLogins(t, tomcatExamples) })
	t.Run("war", func(t *testing.T) { testExamplesKeepLogins(t, tomcatExamplesWAR) })
}

func testExamplesKeepLogins(t *testing.T, app packagedApplication) {
	t.Parallel()
	s := newPackagedSite(t, app)
	output := s.protect("--yes --url " + app.StartURL + "servlets/servlet/HelloWorldExample")
	s.expectNoClaim(output, string(catalog.DataUndeclared))
	s.waitStandbyReady()

	// The manual says to edit the standby, switch over, and edit the other member.
	manual, err := os.ReadFile(filepath.Join(moduleRoot(), "docs/operate/keep-users-logged-in.md"))
	s.must(err)
	addManager := fmt.Sprintf("sed -i 's,</Context>,%s&,' %s", s.findAdvice(string(manual), `(<Manager [^>]*>)`), s.Layout.Settings)
	s.run(members[1], addManager)
	s.expectNoClaim(s.switchOver(), `(?i)sessions move|stay logged in`)
	s.run(members[0], addManager)

	var users []siteBrowser
	visit := func() {
		for i, user := range users {
			if !s.isLoggedInToExamples(user) {
				t.Fatalf("user %d of %d is logged out", i+1, len(users))
			}
		}
		users = append(users, s.logInToExamples())
	}
	output += s.doPlannedWork(visit)
	s.run(members[0], "hactl validate")

	// A power cut ends all sessions, as on a single server. They must not return with the member that had them.
	formerUsers := users
	users = nil
	s.cutPowerOfOwner(visit)
	for _, user := range formerUsers {
		if s.isLoggedInToExamples(user) {
			t.Error("a session from before the power cut is valid again")
		}
	}
	s.expectNoClaim(output+s.run(members[0], "hactl events"), `Users stay logged in|hactl group data`)
	s.expectNoDataOrSessionAlert(s.notifications())
}

// ---- OpenRefine

var openRefine = packagedApplication{
	Package: "openrefine",
	Layout: shopLayout{Name: "openrefine", Update: "update_openrefine", Unit: "openrefine",
		Archive: "/usr/share/openrefine/webapp/modules/core/about.html", Settings: "/etc/openrefine/refine.ini"},
	StartURL: "http://app.example:3333/",
	PageURL:  "http://app.example:3333/about.html",
}

// refineProjects has the only cell of each project, by the project's ID.
type refineProjects map[string]string

const refineCommandURL = "http://app.example:3333/command/core/"

func (s *packagedSite) queryRefine(user siteBrowser, command string, result any) {
	s.t.Helper()
	page, err := user.get(refineCommandURL + command)
	s.must(err)
	s.must(json.Unmarshal([]byte(page), result))
}

// uploadProject creates a project from a CSV file, and adds it to projects.
func (s *packagedSite) uploadProject(user siteBrowser, projects refineProjects) {
	s.t.Helper()
	name := "upload-" + rand.Text()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	s.must(form.WriteField("project-name", name))
	file, err := form.CreateFormFile("project-file", "table.csv")
	s.must(err)
	fmt.Fprintf(file, "name\n%s\n", name)
	s.must(form.Close())

	var csrf struct{ Token string }
	s.queryRefine(user, "get-csrf-token", &csrf)
	_, err = user.send(http.MethodPost, refineCommandURL+"create-project-from-upload?csrf_token="+csrf.Token, form.FormDataContentType(), &body)
	s.must(err)

	var list struct {
		Projects map[string]struct{ Name string }
	}
	s.queryRefine(user, "get-all-project-metadata", &list)
	for id, project := range list.Projects {
		if project.Name == name {
			projects[id] = name
			return
		}
	}
	s.t.Fatalf("OpenRefine does not list the new project: %+v", list)
}

func (s *packagedSite) expectProjects(projects refineProjects) {
	s.t.Helper()
	for id, cell := range projects {
		if rows, err := s.newBrowser().get(refineCommandURL + "get-rows?project=" + id); !strings.Contains(rows, cell) {
			s.t.Fatalf("the project %s is missing: %.200q, %v", id, rows, err)
		}
	}
	s.t.Logf("all %d projects are complete", len(projects))
}

// moveFilesToShare follows docs/setup/application-files.md. Only the line in /etc/fstab differs.
func (s *packagedSite) moveFilesToShare(dir, user, nodeWithFiles string) lab.Share {
	s.t.Helper()
	adapt := strings.NewReplacer("/var/lib/shop/data", dir, "mv /srv/uploads ", "mv "+dir+" ", "-u tomcat", "-u "+user, "group offline", "group offline --yes")
	step := func(containing string) string {
		return adapt.Replace(recipeOfPage(s.t, "setup/application-files.md", containing))
	}
	share, err := s.Lab.NewShare("data")
	s.must(err)
	s.runCommand(nodeWithFiles, "chown", user+":", share.Source)

	s.run(nodeWithFiles, step("group offline"))
	for _, node := range members {
		s.run(node, fmt.Sprintf("echo '%s %s none bind,nofail 0 0' >>/etc/fstab", share.Source, shopUploadDir))
		dropIn := "/etc/systemd/system/" + s.Layout.Unit + ".service.d/override.conf"
		s.must(s.System(node).WriteFile(dropIn, []byte(step("ReadWritePaths")), 0o644))
		s.run(node, "systemctl daemon-reload") // This is a part of systemctl edit.
		s.run(node, step("mount /srv/uploads"))
		s.run(node, step("ln -sT"))
	}
	s.run(nodeWithFiles, step("cp -a"))
	s.run(nodeWithFiles, "set -e\n"+step("group online"))

	for _, node := range members {
		s.run(node, "rm -r "+shopUploadDir+".local")
	}
	return share
}

// newRefineSite returns a single server that has been in use. OpenRefine keeps its projects in a hidden directory that no
// setting names. It writes them when it stops, and every five minutes.
func newRefineSite(t *testing.T) (*packagedSite, refineProjects) {
	t.Helper()
	s, projects := newPackagedSite(t, openRefine), refineProjects{}
	s.uploadProject(s.newBrowserAt(s.addr(members[0])), projects)
	s.run(members[0], "systemctl stop openrefine")
	s.startSingleServer()
	return s, projects
}

// The mirror needs no share and no step beyond hactl protect (situations 3, 4, 6, 17 and 22 of the mirror).
func TestOpenRefineKeepsProjectsWithTheMirror(t *testing.T) {
	t.Parallel()
	s, projects := newRefineSite(t)

	// Without a confirmation, the command only shows its proposal. The standby does not have the directory.
	proposal, _ := s.try(members[0], fmt.Sprintf("hactl protect %s --address %s --group %s", s.Layout.Unit, s.VIP, Group))
	output := s.protect("--yes --mirrored-data " + s.findAdvice(proposal, "--mirrored (/[^\\s`]+)"))

	var olderProjects refineProjects
	visit := func() {
		s.expectProjects(projects)
		olderProjects = maps.Clone(projects)
		s.uploadProject(s.newBrowser(), projects)
	}
	output += s.doPlannedWork(visit)
	s.rebootAndWait(s.owner())
	s.waitHealthy()
	visit()
	s.run(members[0], "hactl validate")
	s.expectNoClaim(output+s.run(members[0], "hactl events"), `hactl group data|set aside`)
	s.expectNoDataOrSessionAlert(s.notifications())

	// The latest project is only in memory, where a single server would lose it too.
	projects = olderProjects
	s.cutPowerOfOwner(visit)
}

func TestOpenRefineKeepsProjects(t *testing.T) {
	t.Parallel()
	s, projects := newRefineSite(t)
	first := members[0]

	dir := s.findAdvice(s.protect("--yes"), `does not copy the files in (/[^\s,]+)`)
	s.waitAlert(catalog.DataUndeclared, shopWaitLimit)
	s.waitStandbyReady()

	// The administrator ignores the warning, and overrides the refusal.
	namesDir := "(" + regexp.QuoteMeta(dir) + ")"
	refusal, _ := s.try(first, "hactl switchover --wait")
	s.findAdvice(refusal, "--shared "+namesDir)
	s.findAdvice(s.run(first, "hactl switchover --wait --allow-older"), namesDir)
	s.findAdvice(fmt.Sprint(s.waitAlert(catalog.DataLeftBehind, shopWaitLimit)), namesDir)

	share := s.moveFilesToShare(dir, "openrefine", first)
	s.waitHealthy()
	earlierAlerts := len(s.notifications())

	visit := func() {
		s.expectProjects(projects)
		s.uploadProject(s.newBrowser(), projects)
	}
	output := s.doPlannedWork(visit)
	s.run(first, "hactl validate")

	// The latest project may be only in memory, where a single server would lose it too.
	uploaded := len(projects)
	for id := range projects {
		if _, err := os.Stat(filepath.Join(share.Dir, id+".project", "data.zip")); err != nil {
			delete(projects, id)
		}
	}
	if len(projects) < uploaded-1 {
		t.Errorf("only %d of %d projects are on the share", len(projects), uploaded)
	}
	s.cutPowerOfOwner(visit)
	s.expectNoClaim(output, `(?i)stay logged in|sessions move|hactl group data`)
	s.expectNoDataOrSessionAlert(s.notifications()[earlierAlerts:])
}
