//go:build release

package e2e

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

var (
	sequenceSeedFlag  = flag.Int("sequences.seed", 1, "seed of the first sequence of TestPairActsLikeSingleServer")
	sequenceCountFlag = flag.Int("sequences.n", 2, "number of sequences, with consecutive seeds")
	sequenceDebFlag   = flag.String("sequences.deb", "", "absolute path of a .deb to judge instead of this source tree")
	sequenceSmallFlag = flag.Bool("sequences.small", false, "use the small application with every seed")
)

// A singleServer is the model with which the pair is compared. It knows nothing about members or moves.
//
// To cover more that users can lose, add a field to shopView, read it in viewAt, and add an action that changes it.
type singleServer struct {
	view shopView

	// These are versions of the application.
	latestBuild int
	deployed    int // What the latest deployment has installed.
	replaced    int // What a rollback restores.
}

func (m *singleServer) install(version int) { m.view.Classes, m.view.JSP = version, version }

func (m *singleServer) build() int {
	m.latestBuild++
	return m.latestBuild
}

func (m *singleServer) deploy(version int) {
	if version != m.view.Classes {
		m.replaced = m.view.Classes
	}
	m.deployed = version
	m.install(version)
}

// An adminAction is something that administrators ordinarily do.
type adminAction struct {
	name    string
	after   *adminAction        // An action that must come earlier in the sequence, or nil.
	predict func(*singleServer) // Nil if clients notice nothing on a single server.
	perform func(*sequence)

	// endsSessions is set if a single server that saves its sessions may lose them too.
	endsSessions bool
}

var (
	actionDeploy = &adminAction{name: "deploy", perform: (*sequence).deploy,
		predict: func(m *singleServer) { m.deploy(m.build()) }}
	actionDeployAgain = &adminAction{name: "deploy the same again", after: actionDeploy, perform: (*sequence).deploy,
		predict: func(m *singleServer) { m.deploy(m.deployed) }}
	actionRollBack = &adminAction{name: "roll back", after: actionDeploy, perform: (*sequence).rollBack,
		predict: func(m *singleServer) { m.install(m.replaced) }}
	actionCopy = &adminAction{name: "copy a build to the owner", perform: (*sequence).copyToOwner, endsSessions: true,
		predict: func(m *singleServer) { m.install(m.build()) }}
	actionEdit = &adminAction{name: "edit a setting and the unit", perform: (*sequence).editOnOwner,
		predict: func(m *singleServer) { m.view.Setting++ }}
	actionEditNamed = &adminAction{name: "edit the file of an option", perform: (*sequence).editNamedOnOwner,
		predict: func(m *singleServer) { m.view.Named++ }}
	actionRenew = &adminAction{name: "renew the certificate", perform: (*sequence).renewOnOwner,
		predict: func(m *singleServer) { m.view.Certificate++ }}
	actionPatch            = &adminAction{name: "patch night", perform: (*sequence).patch}
	actionInterruptedPatch = &adminAction{name: "interrupted patch night", perform: (*sequence).patchOnlyStandby}
	actionRevert           = &adminAction{name: "revert the standby", perform: (*sequence).revertStandby}
	actionSwitchOver       = &adminAction{name: "switch over", perform: (*sequence).switchOver}
	actionRestartAgent     = &adminAction{name: "restart the standby's agent and switch over", perform: (*sequence).restartAgentAndSwitchOver}
	actionSpareCopy        = &adminAction{name: "leave a spare copy", perform: (*sequence).leaveSpareCopy}
	actionDamage           = &adminAction{name: "damage files", perform: (*sequence).damageFiles}
)

// actionBreak makes a bad change on the owner. Once the printed remedy has been followed, clients get what they had before.
func actionBreak(change badChange) *adminAction {
	return &adminAction{name: change.name, endsSessions: true, perform: func(s *sequence) {
		s.syncWorkingFiles()
		// Only a hot standby, or a service that does not start, gets a failover within a minute or so.
		waitsForFailover := s.flipCoin() && (change.isFatal || s.Hot && change.name != removedWAR.name)
		s.breakAndFollowAdvice(change, waitsForFailover)
	}}
}

// chooseSite covers each layout with each kind of standby in any twelve consecutive seeds. Two of the layouts get a
// large application. With seed 6, the standby begins with only the packages.
func chooseSite(seed int) shopOptions {
	layouts := []shopLayout{layoutDebian, layoutOptions, layoutRPM, layoutUpstream, layoutDocBase, layoutJar}
	round, position := seed/len(layouts), seed%len(layouts)
	o := shopOptions{Layout: layouts[position], Hot: (round+position)%2 == 0, Apache: seed%5 != 4,
		Uploads: uploadsShared, ProtectFlags: "--shared-data " + shopUploadDir, Distributable: true,
		Package: *sequenceDebFlag, Prepare: (*shopSite).installSeparately}

	if !o.Hot {
		o.Uploads, o.ProtectFlags = uploadsLocal, "--mirrored-data "+shopUploadDir
	}
	o.HasNewStandby = o.Layout == layoutDebian && !o.Hot

	if !*sequenceSmallFlag && (o.Layout == layoutDebian || o.Layout == layoutRPM) {
		o.Assets = shopAssets{Files: 10_000, Megabytes: 300}
	}
	return o
}

// chooseActions returns each kind of action, and two patch nights in a row.
func chooseActions(random *rand.Rand, o shopOptions, badChanges []badChange) []*adminAction {
	extras := []*adminAction{actionSwitchOver, actionSwitchOver, actionDeploy, actionCopy, actionRevert}
	actions := []*adminAction{actionDeploy, actionDeployAgain, actionRollBack, actionCopy, actionEdit, actionPatch,
		actionInterruptedPatch, actionRevert, actionSpareCopy, actionDamage, extras[random.IntN(len(extras))]}
	if o.Apache {
		actions = append(actions, actionRenew)
	}
	if o.Layout.Named != "" {
		actions = append(actions, actionEditNamed)
	}
	for _, change := range badChanges {
		actions = append(actions, actionBreak(change))
	}

	isTooEarly := func(a *adminAction) bool { return slices.Index(actions, a) < slices.Index(actions, a.after) }
	for {
		random.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
		if !slices.ContainsFunc(actions, isTooEarly) {
			break
		}
	}

	// The restarted agent has a difference to find.
	change := []*adminAction{actionEdit, actionCopy}[random.IntN(2)]
	actions = slices.Insert(actions, slices.Index(actions, change)+1, actionRestartAgent)

	// The final switchover shows what the last actions have left on the standby.
	actions = slices.Insert(actions, slices.Index(actions, actionPatch), actionPatch)
	return append(actions, actionSwitchOver)
}

// Whatever an administrator ordinarily does, clients of a pair get what a single server would give them (L6). A command
// may be refused only if the standby really lacks a file, and the remedy that it prints must work and lose nothing. After a
// change that breaks the service, no printed command may lengthen the outage or remove the last working version.
func TestPairActsLikeSingleServer(t *testing.T) {
	t.Parallel()
	for i := range *sequenceCountFlag {
		seed := *sequenceSeedFlag + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			options := chooseSite(seed)
			t.Logf("layout %s, hot standby: %v, Apache: %v, assets: %+v", options.Layout.Name, options.Hot, options.Apache,
				options.Assets)
			s := &sequence{shopSite: newShopSite(t, options), random: rand.New(rand.NewPCG(uint64(seed), 0))}
			if options.Hot && options.Layout != layoutJar {
				s.replicateSessions()
			}
			s.ledger = s.startLedger()
			s.addCache()
			s.model = singleServer{view: s.viewOf(1), latestBuild: 1}
			s.expectView(s.model.view)
			s.takeSnapshots()

			for number, action := range chooseActions(s.random, options, s.listBadChanges()) {
				t.Logf("ACTION %d: %s", number+1, action.name)
				s.apply(action)
			}
			s.expectKeptCopies()
			s.expectNoDataOrSessionAlert(s.notifications())
		})
	}
}

// A sequence applies actions to a pair and to its model.
type sequence struct {
	*shopSite
	random  *rand.Rand
	model   singleServer // It already includes the current action.
	before  shopView     // The view before the current action.
	updates int
	// unitVariable is the assignment that the latest edit has added to the unit, or "".
	unitVariable string

	uploads             []string // The names of the files that the shop has accepted.
	loggedIn, loggedOut []siteBrowser
	ledger              *lab.Ledger

	// mayLackBackup is set if a member never had, or has lost, the version that a rollback restores.
	mayLackBackup bool
}

// apply performs an action, and checks that users keep their files and their logins.
func (s *sequence) apply(action *adminAction) {
	firstNew := len(s.uploads)
	s.must(s.uploadNext())
	s.changeUsers()

	s.performWithClients(action)

	if action.endsSessions {
		s.loggedIn = nil
	}
	s.expectLogins()
	s.expectUploads(firstNew)
	if s.unitVariable != "" {
		s.run(s.owner(), fmt.Sprintf("grep -qzx %s /proc/$(systemctl show -P MainPID %s)/environ", s.unitVariable, s.Layout.Unit))
	}
	s.t.Logf("%d users are logged in, and %d uploads are stored", len(s.loggedIn), len(s.uploads))
}

func (s *sequence) performWithClients(action *adminAction) {
	s.before = s.model.view
	if action.predict != nil {
		action.predict(&s.model)
	}

	defer s.watchClients(s.before, s.model.view)()
	defer s.keepUploading()()
	if s.Layout != layoutJar && !action.endsSessions { // The jar has no order page. The other actions are not planned work.
		defer s.keepOrdering()()
	}
	action.perform(s)
	s.expectView(s.model.view)
	s.waitIdle()
	s.expectView(s.model.view)
}

// watchClients checks that clients never get a third view during an action, however briefly. Requests may fail.
func (s *shopSite) watchClients(before, after shopView) (stop func()) {
	// A view takes two requests, so the classes and the JSP need not change together.
	onlyJSP, onlyClasses := before, before
	onlyJSP.JSP, onlyClasses.Classes = after.JSP, after.Classes

	ctx, cancel := context.WithCancel(s.ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for clock.Sleep(ctx, 500*time.Millisecond) {
			got, err := s.viewAt(s.VIP.Addr().String())
			if err == nil && !slices.Contains([]shopView{before, onlyJSP, onlyClasses, after}, got) {
				s.t.Errorf("at %s a client got %+v, while a single server went from %+v to %+v",
					time.Now().Format(time.TimeOnly), got, before, after)
				return
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

func (s *sequence) flipCoin() bool { return s.random.IntN(2) == 0 }

func (s *sequence) chooseMember() string { return members[s.random.IntN(len(members))] }

func (s *sequence) takeSnapshots() {
	for _, node := range members {
		s.runScript(node, "rm -rf /srv/v[0-9]*") // Large builds would slow the snapshot down.
		s.must(s.Lab.Node(node).SnapshotDisk())
	}
}

func (s *sequence) deploy() { s.deployFrom(s.chooseMember()) }

// deployFrom deploys the version that the model has.
func (s *sequence) deployFrom(node string) {
	owner := s.owner()
	starts := s.serviceStarts(owner)
	isRunningAlready := s.model.view == s.before
	if !isRunningAlready {
		s.mayLackBackup = slices.Contains(s.differingFiles(), s.Layout.Archive)
	}

	command := "hactl deploy --yes "
	if s.Layout == layoutJar {
		command += "--resource service " // The cache has the same type.
	}
	s.runWithRemedy(node, command+s.writeVersion(node, s.model.view.Classes), s.reasonsAgainstDeployment())
	s.expectSameArchive()

	isDisturbed := s.owner() != owner || s.serviceStarts(owner) != starts
	if isRunningAlready && isDisturbed {
		s.t.Error("deploying the running version has moved or restarted the service")
	}
}

func (s *sequence) rollBack() {
	const command = "hactl deploy --rollback --yes"
	node, reasons := s.chooseMember(), s.reasonsAgainstDeployment()
	out, err := s.try(node, command)
	for err != nil && findRemedy(out) != "" {
		reasons = s.followRemedy(node, out, reasons)
		out, err = s.try(node, command)
	}

	// Without a backup, the remedy is to deploy the earlier build.
	if err != nil && s.mayLackBackup && strings.Contains(unwrapLines(out), "`hactl deploy") {
		s.expectView(s.before)
		s.deployFrom(node)
		return
	}
	s.must(err)
	s.expectSameArchive()
}

// reasonsAgainstDeployment returns the files that differ and that a deployment does not replace.
func (s *sequence) reasonsAgainstDeployment() []string {
	return slices.DeleteFunc(s.differingFiles(), func(file string) bool { return file == s.Layout.Archive })
}

func (s *sequence) expectSameArchive() {
	s.t.Helper()
	if slices.Contains(s.differingFiles(), s.Layout.Archive) {
		s.t.Fatalf("the command has succeeded, but %s differs between the members", s.Layout.Archive)
	}
}

func (s *sequence) copyToOwner() {
	owner := s.owner()
	s.copyVersion(owner, s.model.view.Classes)

	switch s.Layout {
	case layoutJar:
		s.restart(owner)
	case layoutDocBase:
		// Tomcat only reloads such an application, and keeps the compiled JSPs. A single server needs this step too.
		s.within(shopWaitLimit, "Tomcat has reloaded the application", func() (bool, string) {
			got, err := s.viewAt(s.addr(owner))
			return got.Classes == s.model.view.Classes, fmt.Sprint(got, err)
		})
		s.run(owner, "find /var/cache/tomcat10 -name 'page_jsp.*' -delete")
	}
	s.waitView(s.model.view)
}

func (s *sequence) editOnOwner() {
	owner := s.owner()
	s.editSetting(owner, s.model.view.Setting)

	// The unit of a package is copied first, as by systemctl edit --full.
	s.unitVariable = fmt.Sprint("SHOP_SETTING=", s.model.view.Setting)
	s.run(owner, fmt.Sprintf(`set -e; test -e %[1]s || cp $(systemctl show -P FragmentPath %[2]s) %[1]s
		printf '[Service]\nEnvironment=%[3]s\n' >>%[1]s; systemctl daemon-reload`, s.unitPath(), s.Layout.Unit, s.unitVariable))
	s.restart(owner)
}

func (s *sequence) editNamedOnOwner() { s.editNamedFile(s.owner(), s.model.view.Named) }

// restart restarts the service with the old habit or with the command of the cluster.
func (s *sequence) restart(owner string) {
	if s.flipCoin() {
		s.run(owner, "systemctl restart "+s.Layout.Unit)
		return
	}

	resource := "tomcat"
	if s.Layout == layoutJar {
		resource = "service"
	}
	s.run(owner, fmt.Sprintf("hactl resource restart %s --node %s --yes", resource, owner))
}

func (s *sequence) renewOnOwner() {
	s.renewCertificate(90+s.model.view.Certificate, s.owner())
	s.waitView(s.model.view)
}

// preparePatchNight returns the arguments of hactl node patch. Some administrators take snapshots first.
func (s *sequence) preparePatchNight() (args []string) {
	if s.flipCoin() {
		s.t.Log("taking snapshots")
		s.takeSnapshots()
	}
	if s.flipCoin() {
		args = append(args, "--reboot")
	}
	s.updates++
	return append(args, "--", s.prepareUpdate(s.updates))
}

func (s *sequence) patch() { s.patchBothMembers(s.preparePatchNight()...) }

// patchOnlyStandby ends the owner's job before its turn, which leaves the members with different versions of Tomcat.
func (s *sequence) patchOnlyStandby() {
	owner, args := s.owner(), s.preparePatchNight()
	s.startPatch(owner, args...)
	onStandby := s.startPatch(OtherMember(owner), args...)
	s.waitForStatus("the standby has the turn", func(st api.Status) bool { return st.Rolling != nil })
	s.run(owner, "systemctl stop patch")
	onStandby.waitSuccess()
}

// revertStandby restores the whole disk of the standby, including what had remembers.
func (s *sequence) revertStandby() {
	standby := OtherMember(s.owner())
	s.must(s.Lab.Node(standby).RevertDisk())
	time.Sleep(firmwareDelay)
	s.must(s.PowerOn(standby))
	s.mayLackBackup = true
	delete(s.replaced, standby)
	s.waitRejoined(standby)
}

func (s *sequence) restartAgentAndSwitchOver() {
	reasons := s.differingFiles()
	s.restartAgent(OtherMember(s.owner()))
	s.switchOverDespite(reasons)
}

// leaveSpareCopy leaves a file that nothing reads. It is no reason to refuse the next move.
func (s *sequence) leaveSpareCopy() {
	original := s.confPath("server.xml")
	if s.Layout == layoutJar {
		original = s.Layout.Settings
	}
	s.run(s.owner(), fmt.Sprintf("cp -p %s %[1]s%s", original, spareSuffix))
}

// damageFiles empties a key and cuts server.xml in half on the owner, as a full disk does. The administrator syncs without
// having noticed, and later restores the files from a backup. The running service reads neither.
func (s *sequence) damageFiles() {
	owner := s.owner()
	sizes := map[string]string{s.confPath(siteKey): "0"}
	if s.Layout != layoutJar {
		sizes[s.confPath("server.xml")] = "$(($(stat -c %s " + s.confPath("server.xml") + ") / 2))"
	}
	files := slices.Sorted(maps.Keys(sizes))
	intact := s.checksums(OtherMember(owner), files...)

	defer s.watchFiles()()
	for _, file := range files {
		s.run(owner, fmt.Sprintf("cp %s /root && truncate --size %s %[1]s", file, sizes[file]))
	}
	for _, file := range files {
		// The jvmRoute is another reason not to copy server.xml.
		out, err := s.try(owner, "hactl sync --yes "+file)
		if err == nil || (path.Base(file) == siteKey && !strings.Contains(out, "damaged")) {
			s.t.Errorf("the sync of %s was not refused for its damage", file)
		}
	}
	_, _ = s.try(owner, "hactl sync --yes") // It may copy other files.
	if got := s.checksums(OtherMember(owner), files...); !maps.Equal(got, intact) {
		s.t.Fatalf("a sync has damaged the standby: it had %v, and now has %v", intact, got)
	}

	for _, file := range files {
		s.run(owner, fmt.Sprintf("cat /root/%s >%s", path.Base(file), file))
	}
}

// syncWorkingFiles gives the standby what clients get now, so that the way back from a bad change leads to the same view.
func (s *sequence) syncWorkingFiles() {
	if reasons := s.differingFiles(); len(reasons) > 0 {
		s.runWithRemedy(s.chooseMember(), "hactl switchover --dry-run", reasons)
	}
	s.waitIdle()
}

func (s *sequence) switchOver() { s.switchOverDespite(s.differingFiles()) }

func (s *sequence) switchOverDespite(reasons []string) {
	owner := s.owner()
	s.runWithRemedy(s.chooseMember(), "hactl switchover --yes --wait", reasons)
	if s.owner() == owner {
		s.t.Fatal("the group has not moved")
	}
}
