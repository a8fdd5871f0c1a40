//go:build year

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/BurntSushi/toml"

	"hacluster/internal/core/cluster"
	"hacluster/test/lab"
	"hacluster/test/year"
)

const (
	yearSystemsDir = "../year/systems"
	yearRebootTime = 30 * time.Second // from the end of the shutdown until systemd starts
	yearStepLimit  = 10 * time.Minute
)

// All systems use one image, so that they have the same Tomcat and Java.
var yearImage = lab.BaseOptions{Packages: []string{"default-jre-headless", "tomcat10", "keepalived", "pacemaker", "corosync",
	"resource-agents", "crmsh", "apache2", "lsyncd", "rsync"}}

// A runbook holds the procedures of a system. test/year/systems/README.md describes it.
type runbook struct {
	Setup, Ready, Deploy, Rollback, Patch, Repair, Reset []string

	SetupApache []string `toml:"setup_apache"`

	RecoveryLimit time.Duration `toml:"recovery_limit"`
}

// A yearSite runs the application of a protectedSite under any of the compared systems.
type yearSite struct {
	*protectedSite
	system    year.System
	runbook   runbook
	machines  []string // The other Nodes are idle.
	strip     *powerStrip
	ledger    *lab.Ledger
	pageDelay atomic.Int64 // The time.Duration that a slow database adds to each page.

	active string    // The node that had the virtual IP when the current event began.
	cell   year.Cell // The result of the current event.
}

func newYearSite(t *testing.T, system year.System, hasApache bool) *yearSite {
	s := &yearSite{system: system, machines: Nodes[:system.Machines],
		protectedSite: &protectedSite{databaseSite: findPostgres(t), app: mainApp}}
	s.tomcatSite = &tomcatSite{fixture: &fixture{t: t, ctx: t.Context()}}
	if *yearTrialFlag {
		s.app.StartTime = time.Second
	}
	s.bootMachines()
	s.installRunbook()
	s.ledger = s.startLedger()

	if system.Software == "had" {
		for _, node := range Nodes {
			s.must(s.setUpNode(s.ctx, node))
		}
		s.startReceiver()
	} else {
		for _, node := range members {
			s.must(s.configureTomcat(node))
		}
	}

	for _, node := range members {
		s.prepareUploadDir(node, "tomcat10")
	}
	standby, dataFlag := cluster.StandbyCold, "--mirrored-data"
	if system.Hot {
		standby, dataFlag = cluster.StandbyHot, "--shared-data"
		s.mountNewShare("uploads", shopUploadDir, "tomcat")
	}
	s.installApplication(standby)
	if hasApache {
		s.must(s.follow([]string{"members: /root/install-apache"}))
	}

	s.must(s.follow(s.runbook.Setup))
	if hasApache {
		s.must(s.follow(s.runbook.SetupApache))
	}
	if system.Software == "had" {
		s.protect(standby, dataFlag, shopUploadDir)
	}
	s.waitHealthy()
	return s
}

func (s *yearSite) bootMachines() {
	image, err := lab.SystemdBase(s.ctx, yearImage)
	s.must(err)
	programs, err := buildPrograms()
	s.must(err)

	// Cold keeps setUpNode from starting a Tomcat before the application is installed.
	s.Cluster, err = StartSystemdCluster(s.ctx, image, Options{OnlyBoot: true, Cold: true, Bin: programs,
		Prepare: func(l *lab.Lab) error { return os.Mkdir(l.SharedDir(), 0o755) }})
	s.must(err)
	s.t.Cleanup(func() {
		s.reportJournals()
		s.must(s.Close())
	})
	if s.system.Software == "pacemaker" {
		s.strip = s.startPowerStripIn(s.Lab.SharedDir())
	}
}

// reportJournals saves the journals if -e2e.keep is set, and prints their ends after an error.
func (s *yearSite) reportJournals() {
	for _, node := range s.machines {
		text, _ := s.Shell(context.Background(), node, "journalctl", "--output=short-precise")
		if *keepFlag != "" {
			name := strings.ReplaceAll(s.t.Name(), "/", "-") + "-" + node + ".log"
			if err := os.WriteFile(filepath.Join(*keepFlag, name), []byte(text), 0o644); err != nil {
				s.t.Error(err)
			}
		}
		if s.t.Failed() {
			s.t.Logf("--- journal of %s\n%s", node, text[max(0, len(text)-5000):])
		}
	}
}

// installRunbook reads the runbook, and copies the files that it needs to the machines.
func (s *yearSite) installRunbook() {
	_, err := toml.DecodeFile(filepath.Join(yearSystemsDir, s.system.Software, "runbook.toml"), &s.runbook)
	s.must(err)

	addresses := strings.NewReplacer("@VIP@", s.VIP.Addr().String(),
		"@tomcat1@", s.addr("tomcat1"), "@tomcat2@", s.addr("tomcat2"), "@witness@", s.addr("witness"))
	for _, dir := range []string{"common", s.system.Software} {
		files, err := filepath.Glob(filepath.Join(yearSystemsDir, dir, "*"))
		s.must(err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			s.must(err)
			for _, node := range s.machines {
				s.must(s.System(node).WriteFile("/root/"+filepath.Base(file), []byte(addresses.Replace(string(text))), 0o755))
			}
		}
	}
}

// follow executes steps of the runbook until one fails.
func (s *yearSite) follow(steps []string) error {
	for _, step := range steps {
		role, command, _ := strings.Cut(step, ": ")
		for _, node := range s.resolveRole(role) {
			if err := s.execute(node, command); err != nil {
				return err
			}
		}
	}
	return nil
}

// administer is like follow, but records the commands as work of the administrator.
func (s *yearSite) administer(steps []string) error {
	for _, step := range steps {
		s.t.Log(time.Now().UTC().Format(time.TimeOnly), step)
		if step == "wait" {
			s.waitHealthy()
			continue
		}
		s.cell.Commands = append(s.cell.Commands, step)
		if err := s.follow([]string{step}); err != nil {
			s.t.Log(err)
			return err
		}
	}
	return nil
}

func (s *yearSite) resolveRole(role string) []string {
	nodes, ok := map[string][]string{
		"all":     s.machines,
		"members": members[:min(len(members), len(s.machines))],
		"first":   members[:1],
		"witness": {"witness"},
		"active":  {s.active},
		"standby": {OtherMember(s.active)},
	}[role]
	if !ok {
		s.t.Fatalf("the runbook has the unknown role %q", role)
	}
	return nodes
}

// execute runs a command of the runbook. If the command reboots the node, execute waits for the boot.
func (s *yearSite) execute(node, command string) error {
	ctx, cancel := context.WithTimeout(s.ctx, yearStepLimit)
	defer cancel()
	machine := s.System(node)

	if local, remote, isPipe := strings.Cut(command, " | ssh standby "); isPipe {
		data, err := machine.Exec(ctx, "sh", "-c", local).Output()
		if err != nil {
			return fmt.Errorf("%s on %s: %w", local, node, err)
		}
		receiver := s.System(OtherMember(s.active)).Exec(ctx, "sh", "-c", remote)
		receiver.Stdin = bytes.NewReader(data)
		return receiver.Run()
	}

	if strings.Contains(command, "reboot") {
		machine.RebootDelay = shortenInTrial(yearRebootTime)
		boots := machine.Boots()
		out, _ := s.Shell(ctx, node, "sh", "-c", command) // The shutdown may kill the command.
		if err := machine.WaitBooted(ctx, boots+1); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
		return nil
	}

	_, err := s.Shell(ctx, node, "sh", "-c", command)
	return err
}

// bootFencedNodes boots the nodes that the power strip has switched off and on.
func (s *yearSite) bootFencedNodes() {
	if s.strip == nil {
		return
	}
	s.strip.mu.Lock()
	nodes := s.strip.poweredOn
	s.strip.poweredOn = nil
	s.strip.mu.Unlock()

	for _, node := range nodes {
		s.t.Log(node, "was fenced")
		if len(s.Lab.Node(node).PIDs()) == 0 { // A dead server has already been booted after its repair.
			time.Sleep(yearRebootTime)
			s.must(s.PowerOn(node))
		}
	}
}

// waitSteady waits until check has succeeded continuously for the duration steady. After limit, it returns any error.
func (s *yearSite) waitSteady(limit, steady time.Duration, check func() error) error {
	deadline := time.Now().Add(limit)
	var goodSince time.Time
	for ; ; time.Sleep(2 * time.Second) {
		if err := check(); err != nil {
			if time.Now().After(deadline) {
				return err
			}
			goodSince = time.Time{}
			continue
		}
		if goodSince.IsZero() {
			goodSince = time.Now()
		}
		if time.Since(goodSince) >= steady {
			return nil
		}
	}
}

func (s *yearSite) waitHealthy() {
	s.t.Helper()
	s.must(s.waitSteady(yearStepLimit, 0, s.checkHealth))
}

// checkHealth returns an error unless the application works and the system is ready for another failure.
func (s *yearSite) checkHealth() error {
	if err := s.checkService(); err != nil {
		return err
	}
	active, err := s.findActive()
	if err != nil {
		return err
	}
	if s.system.Hot {
		if err := s.checkApplicationAt(s.addr(OtherMember(active))); err != nil {
			return fmt.Errorf("checking the standby: %w", err)
		}
	}
	if s.system.Software != "had" {
		return s.follow(s.runbook.Ready)
	}

	st, err := s.Status(s.ctx)
	if err == nil && (!isSettled(st) || st.Quorum.Alive != len(Nodes)) {
		return fmt.Errorf("the cluster has not settled: %+v", st.Incidents)
	}
	return err
}

func (s *yearSite) checkService() error { return s.checkApplicationAt(s.VIP.Addr().String()) }

func (s *yearSite) checkApplicationAt(addr string) error {
	visitor := s.newBrowser(addr)
	defer visitor.CloseIdleConnections()
	visitor.Timeout = 3 * time.Second
	return expectStatusOK(visitor.open("health"))
}

// findActive returns the only node that has the virtual IP.
func (s *yearSite) findActive() (string, error) {
	var holders []string
	for _, node := range members {
		addrs, err := s.Lab.Node(node).Addrs()
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(addrs, func(p netip.Prefix) bool { return p.Addr() == s.VIP.Addr() }) {
			holders = append(holders, node)
		}
	}
	if len(holders) != 1 {
		return "", fmt.Errorf("the virtual IP is on the nodes %v", holders)
	}
	return holders[0], nil
}

func (s *yearSite) logInAt(addr string) *browser {
	user := s.newBrowser(addr)
	s.must(expectStatusOK(user.open("login")))
	return user
}

// checkReplication makes sure that no earlier event has left hot Tomcats disconnected from each other.
func (s *yearSite) checkReplication() {
	if !s.system.Hot {
		return
	}
	onStandby := s.newBrowser(s.addr(OtherMember(s.active)))
	onStandby.Jar = s.logInAt(s.addr(s.active)).Jar
	if err := s.waitSteady(10*time.Second, 0, func() error { return expectStatusOK(onStandby.open("session")) }); err != nil {
		s.t.Fatal("the standby has not received a new session: ", err)
	}
}
