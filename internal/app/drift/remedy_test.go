package drift

import (
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// listRemedies returns what `hactl config drift`, the incidents and a refused move say about the differences of n2 from n1.
func listRemedies(all []Difference) map[string]string {
	texts, scans := map[string]string{}, map[string]int{}
	for _, d := range all {
		texts["config drift"] += d.DescribeChoice()
		scans[d.File] = confirmingScans
	}

	r := summarize(all, scans, true)
	det := &Detector{cfg: Config{Node: "n2"}, groups: map[string]*group{}}
	for _, owner := range []string{"n1", "n2"} {
		det.groups["idm"] = &group{name: "idm", owner: owner, results: map[string]result{"n1": r}}
		for _, c := range det.Conditions() {
			c.Subject.Node = "n2"
			texts[string(c.Code)] = incident.Incident{Condition: c}.Describe(time.Time{}, nil).Remedy
		}
	}
	if len(r.report.Behind) > 0 {
		args := append(r.report.Advice.Args("n1", true), "node", "n2", "from", "n1", "group", "idm")
		texts["refused move"] = catalog.New(catalog.NodeHasOlderFiles, args...).Remedy(nil, nil)
	}
	return texts
}

func TestRemedyOfEachStateAndKind(t *testing.T) {
	for state, want := range map[State][3]Remedy{
		Behind:    {Sync, Sync, Sync},
		Expired:   {Sync, Sync, Sync},
		Ahead:     {SyncBack, SyncBack, SyncBack},
		Undecided: {Sync, SyncByName, SyncBack},
		Inherited: {Sync, SyncByName, SyncBack},
		Diverged:  {SyncByName, SyncByName, SyncBack},
		Packaged:  {UpdatePackages, UpdatePackages, UpdatePackages},
		"":        {NoRemedy, NoRemedy, NoRemedy},
	} {
		for i, kind := range []Kind{Missing, Changed, Extra} {
			if got := (Difference{State: state, Kind: kind}).Remedy(); got != want[i] {
				t.Errorf("%s and %s: remedy %d, want %d", state, kind, got, want[i])
			}
			if (Difference{State: state, Kind: kind, NeedsManualCopy: true}).Remedy().IsSync() {
				t.Errorf("%s and %s: Windows has no sync", state, kind)
			}
		}
	}

	// These kinds have no state.
	for kind, want := range map[Kind]Remedy{Version: UpdatePackages, NotLoaded: Restart, NotUnpacked: Unpack,
		Unreadable: NoRemedy, Equal: NoRemedy, Nowhere: NoRemedy, NotCompared: NoRemedy} {
		if got := (Difference{Kind: kind}).Remedy(); got != want {
			t.Errorf("%s: remedy %d, want %d", kind, got, want)
		}
	}
}

func TestNoMessageNamesASyncForAFileThatItLeaves(t *testing.T) {
	if isWindows {
		t.Skip("Windows has no sync")
	}
	for _, state := range []State{Behind, Ahead, Undecided, Diverged, Expired, Inherited} {
		for _, d := range []Difference{{HasPerNodeValues: true}, {HasPerNodeValues: true, LacksReplicationOn: "n2"}, {ID: FileID{Name: escapeName("\xff")}}} {
			d.ID.Resource = "tomcat"
			d.Group, d.Node, d.Owner, d.File, d.Kind, d.State, d.wasServedByOwner = "idm", "n2", "n1", "/server.xml", Changed, state, true
			for where, text := range listRemedies([]Difference{d}) {
				if text == "" || strings.Contains(text, "`hactl sync") {
					t.Errorf("%s: %s says %q", state, where, text)
				}
			}
		}
	}
}

func TestNewerFileWithPerNodeValuesIsEditedOnTheOwner(t *testing.T) {
	d := Difference{Node: "n2", Owner: "n1", File: "/server.xml", Kind: Changed, State: Ahead, HasPerNodeValues: true}
	if got := d.DescribeChoice(); !strings.Contains(got, "Edit it on n1") {
		t.Errorf("the remedy is %q", got)
	}
}

func TestMemberWithoutReplicationRendersIt(t *testing.T) {
	const plain = `<Server><Service><Engine><Host name="localhost"/></Engine></Service></Server>`
	for name, c := range map[string]struct {
		rendered    int // The index of the member that has the element.
		handWritten bool
		want        string
	}{
		"new standby":            {rendered: 0, want: "n2"},
		"the standby goes first": {rendered: 1, want: "n1"},
		"other settings":         {rendered: 0, handWritten: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			nodes := []*node{p.n1, p.n2}
			render := func(i int) {
				text, err := os.ReadFile("testdata/replication-" + nodes[i].name + ".xml") // From `hactl config render replication`.
				p.must(err)
				if c.handWritten {
					text = []byte(strings.ReplaceAll(string(text), "${session.key}", "00ff"))
				}
				nodes[i].write(t, "conf/server.xml", string(text))
			}
			for _, n := range nodes {
				n.installed[0].ConfigFile = n.path("conf/server.xml")
				n.write(t, "conf/server.xml", plain)
			}
			p.scan()
			p.scan()
			render(c.rendered)
			p.scan()

			command := "`hactl config render replication --group idm --write " + p.n2.path("conf") + "`"
			for where, text := range listRemedies(p.n2.detector.Compare(t.Context(), "idm", "n1").Differences) {
				isRendered := strings.Contains(text, command) && strings.Contains(text, "`hactl resource restart tomcat --node "+c.want+"`")
				if isRendered != (c.want != "") || isRendered && strings.Contains(text, "manually") {
					t.Errorf("%s says %q", where, text)
				}
			}

			render(1 - c.rendered)
			p.expect()
		})
	}
}

func TestHiddenPropertyIsNamedByItsLines(t *testing.T) {
	parse := func(text string) []Entry {
		entries, _ := (&entryParser{private: true, isRootOnly: true}).parse("a.properties", []byte(text))
		return entries
	}
	here, there := parse("one=secret1\ntwo=secret2\nsame=1\nsecret3\n"), parse("one=secret4\n# A comment.\nsame=1\n\ntwo=secret5\n")

	var got []string
	for _, d := range compareEntries(Difference{Node: "n2", Owner: "n1", Kind: Changed}, here, there, nil) {
		got = append(got, d.Text())
	}
	if want := "line 1 differs; line 2 on n2 (line 5 on n1) differs; line 4 on n2 differs"; strings.Join(got, "; ") != want {
		t.Errorf("the differences are %q, want %q", got, want)
	}
}

func TestStandbyWithoutItsShareMountsIt(t *testing.T) {
	p := newTomcatPair(t)
	p.n1.write(t, "conf/share/a.xml", "<a/>")
	p.n2.write(t, "conf/share/a.xml", "<a/>")
	p.scan()
	p.scan()
	p.n1.mounts = []proc.Mount{{Point: p.n1.path("conf/share"), FSType: "nfs4"}}
	p.must(os.Remove(p.n2.path("conf/share/a.xml")))

	texts := listRemedies(p.n2.detector.Compare(t.Context(), "idm", "n1").Differences)
	if !strings.Contains(texts["config drift"], "Mount "+p.n2.path("conf/share")+" on n2") || strings.Contains(texts["files-differ"], "`hactl sync") {
		t.Errorf("the remedies are %q", texts)
	}
}

// A sync from the standby moves the group there, which the cluster refuses while the standby has older files.
func TestOwnersFilesAreCopiedBeforeThoseOfTheStandby(t *testing.T) {
	p := newTomcatPair(t)
	p.install(1, p.n1, p.n2)
	p.scan()
	p.scan()
	p.install(2, p.n1)
	p.n2.write(t, "conf/new.xml", "<a/>")
	p.scan()

	texts := p.listRemedies()
	for where, text := range texts {
		if strings.Contains(text, "--from n2") || !strings.Contains(text, "`hactl sync") {
			t.Errorf("%s says %q", where, text)
		}
	}

	p.install(2, p.n2)
	if texts := p.listRemedies(); !strings.Contains(texts["config drift"], "--from n2") || !strings.Contains(texts["files-differ"], "--from n2") {
		t.Errorf("after the first sync, the remedies are %q", texts)
	}
}

func TestFilesThatOnlyTheStandbyHasAlwaysHadAreCopiedTogether(t *testing.T) {
	p := newTomcatPair(t)
	p.install(1, p.n1, p.n2)
	p.n2.write(t, "conf/a.xml", "<a/>")
	p.n2.write(t, "conf/b.xml", "<b/>")
	p.scan()
	for where, text := range p.listRemedies() {
		if !strings.Contains(text, "`hactl sync --from n2 "+p.n2.path("conf/a.xml")+" "+p.n2.path("conf/b.xml")+"`") {
			t.Errorf("%s says %q", where, text)
		}
	}
}

func (p pair) listRemedies() map[string]string {
	return listRemedies(p.n2.detector.Compare(p.Context(), "idm", "n1").Differences)
}

func TestEditOfOnlyTheRouteMakesNoFileNewer(t *testing.T) {
	p := newTomcatPair(t)
	write := func(n *node, route, port string) {
		n.write(t, "conf/server.xml", `<Server port="`+port+`"><Engine jvmRoute="`+route+`"/></Server>`)
		p.scan()
		p.scan()
	}
	write(p.n2, "b", "1")
	write(p.n1, "a", "1")
	write(p.n1, "a", "2")
	write(p.n2, "c", "1")
	p.expect("server.xml behind")
	write(p.n2, "d", "3")
	p.expect("server.xml ahead")
}

func TestMalformedXMLIsCorrectedWhereItIs(t *testing.T) {
	// A full disk or a crash leaves a file empty, or filled with zeros.
	for _, c := range []struct{ attribute, damaged string }{{"", "<Engine>"}, {` jvmRoute="a"`, `<Engine jvmRoute="a">`},
		{` jvmRoute="a"`, ""}, {"", "\x00\x00\x00\x00"}} {
		for _, broken := range []string{"n1", "n2"} {
			p := newTomcatPair(t)
			nodes := map[string]*node{"n1": p.n1, "n2": p.n2}
			for _, n := range nodes {
				n.write(t, "conf/server.xml", "<Engine"+c.attribute+"/>")
			}
			p.scan()
			p.scan()
			nodes[broken].write(t, "conf/server.xml", c.damaged)

			texts := p.listRemedies()
			if !strings.Contains(texts["config drift"], "server.xml on "+broken) {
				t.Errorf("%s is broken: the remedy is %q", broken, texts["config drift"])
			}
			for where, text := range texts {
				if strings.Contains(text, "`hactl sync") || strings.Contains(text, "manually") {
					t.Errorf("%s is broken: %s says %q", broken, where, text)
				}
			}
		}
	}
}

func TestChangedFileBelowAnUnmountedShareGetsNoSync(t *testing.T) {
	for _, changed := range []int{0, 1} {
		for _, mounted := range []int{0, 1} {
			p := newTomcatPair(t)
			nodes := []*node{p.n1, p.n2}
			for _, n := range nodes {
				n.write(t, "conf/share/a.xml", "<a/>")
			}
			p.scan()
			p.scan()
			nodes[mounted].mounts = []proc.Mount{{Point: nodes[mounted].path("conf/share"), FSType: "nfs4"}}
			nodes[changed].write(t, "conf/share/a.xml", "<b/>")

			for where, text := range p.listRemedies() {
				lacksMount := where != "files-differ" && !strings.Contains(text, " on "+nodes[1-mounted].name+", which lacks")
				if lacksMount || strings.Contains(text, "`hactl sync") {
					t.Errorf("changed on %d, mounted on %d: %s says %q", changed, mounted, where, text)
				}
			}
		}
	}
}
