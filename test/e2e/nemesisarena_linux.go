package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/api"
	"hacluster/test/lab"
)

// exclusiveGroup is the group with the exclusive service, which starts on failover.
const exclusiveGroup = "only"

// nextVersion is what the second program of the agent calls itself.
const nextVersion = "nemesis-next"

// diskSize bounds the data directory of each node, so that a full disk costs nothing here.
const diskSize = 16 << 20

// nemesisCluster is a drill cluster with a second group, that is kept over many rounds. Methods are for one goroutine but for
// write.
type nemesisCluster struct {
	*Cluster
	baseConfig      string          // cluster.toml with holes for timing and kernel lease
	appliedPlan     Plan            // whose timing and layer are in force
	appliedVersion  uint64          // version of the configuration that was applied last
	runsNextVersion map[string]bool // nodes that run the next version
	poweredOff      map[string]bool // nodes without power
	runLogDir       string          // where the exclusive service says when it runs
}

// BuildNemesis compiles what the nemesis needs into dir, from within the source tree.
func BuildNemesis(ctx context.Context, dir string) error {
	if err := lab.Build(ctx, dir, "hacluster/cmd/had", "hacluster/cmd/hactl", lab.TestService,
		"hacluster/test/cmd/nemesis"); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-ldflags", "-X main.linked="+nextVersion, "-o",
		filepath.Join(dir, "had-next"), "hacluster/cmd/had")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building the next version: %w\n%s", err, out)
	}
	return nil
}

// startNemesisCluster forms a cluster in which the nemesis can do its rounds, with the profile and the kernel lease of the first.
func startNemesisCluster(ctx context.Context, bin string, first Plan) (_ *nemesisCluster, err error) {
	a := &nemesisCluster{runsNextVersion: map[string]bool{}, poweredOff: map[string]bool{}}
	a.Cluster, err = StartCluster(ctx, Options{Bin: bin, NoApply: true, Prepare: a.prepareLab})
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.Close())
		}
	}()
	if a.baseConfig, err = a.buildBaseConfig(); err != nil {
		return nil, err
	}
	if err = a.applyPlanConfig(ctx, first); err != nil {
		return nil, err
	}
	if err = a.WaitReady(ctx); err != nil {
		return nil, err
	}
	return a, a.StartInstruments(a.Lab.VIP(1).Addr())
}

// prepareLab gives every node a small disk of its own.
func (a *nemesisCluster) prepareLab(l *lab.Lab) error {
	a.runLogDir = filepath.Join(l.Dir(), "runs")
	if err := os.MkdirAll(a.runLogDir, 0o755); err != nil {
		return err
	}
	for _, node := range Nodes {
		if err := l.Node(node).MountSmallDisk(diskSize, "var", "lib"); err != nil {
			return err
		}
	}
	return nil
}

// buildBaseConfig is the drill's cluster.toml with a second group, whose service is exclusive. It is killed soon when it
// refuses to stop.
func (a *nemesisCluster) buildBaseConfig() (string, error) {
	text, err := a.Config()
	if err != nil {
		return "", err
	}
	return text + fmt.Sprintf(`
[[group]]
name = %q
standby = "cold"

[[group.resource]]
name = "vip"
type = "address"
address = %q

[[group.resource]]
name = "service"
type = "process"
exclusive = true
command = [%q, "exclusive", %q]
pending_timeout = "2s"
`, exclusiveGroup, a.Lab.VIP(1), filepath.Join(a.Bin, "nemesis"), a.runLogDir), nil
}

// configFor fills in what a round wants.
func (a *nemesisCluster) configFor(p Plan) string {
	return fmt.Sprintf("kernel_lease = %q\n", p.Layer) + withTiming(a.baseConfig, p.Timing)
}

// applyPlanConfig puts the configuration of a plan in force, if it is another one.
func (a *nemesisCluster) applyPlanConfig(ctx context.Context, p Plan) error {
	if a.appliedPlan.Timing == p.Timing && a.appliedPlan.Layer == p.Layer {
		return nil
	}
	r, err := a.sendRequest(ctx, api.ApplyRequest{Config: a.configFor(p), File: "cluster.toml"})
	if err == nil {
		a.appliedPlan, a.appliedVersion = p, max(r.Version, a.appliedVersion)
	}
	return err
}

// sendRequest asks the nodes one after the other until one carries it out: hactl would have to be started in a node that
// may be frozen.
func (a *nemesisCluster) sendRequest(ctx context.Context, w api.Request) (r api.Reply, err error) {
	err = errors.New("no agent answers")
	for _, node := range []string{"witness", Nodes[0], Nodes[1]} {
		one, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		client := api.NewSocketClient(a.socketPath(node))
		r, err = client.Write(one, w)
		client.Close()
		cancel()
		if err == nil {
			return r, nil
		}
	}
	return r, err
}

// agentBinary is the build of had that a node runs now.
func (a *nemesisCluster) agentBinary(node string) string {
	if a.runsNextVersion[node] {
		return filepath.Join(a.Bin, "had-next")
	}
	return filepath.Join(a.Bin, "had")
}

// startInstalledAgent starts had on a node, as systemd does; a frozen node starts nothing.
func (a *nemesisCluster) startInstalledAgent(node string) error {
	return a.startAgentBinary(node, a.agentBinary(node))
}

// exitStatus tells whether had on a node has ended, and how.
func (a *nemesisCluster) exitStatus(node string) (string, bool) {
	end, _ := a.supervisors[node].State()
	return end, end != ""
}

// restartExitedAgents does what systemd would: had is started again wherever it has ended, but for the exit code that says that no
// start fixes it.
func (a *nemesisCluster) restartExitedAgents() error {
	var errs []error
	for _, node := range Nodes {
		end, gone := a.exitStatus(node)
		switch {
		case !gone:
		case strings.Contains(end, "78"):
			errs = append(errs, fmt.Errorf("had on %s refuses to start (exit code 78), see its log", node))
		default:
			errs = append(errs, a.startInstalledAgent(node))
		}
	}
	return errors.Join(errs...)
}

// ignoreStopFile is the file that has the exclusive service on a node ignore what asks it to stop.
func (a *nemesisCluster) ignoreStopFile(node string) string {
	return filepath.Join(a.runLogDir, "refuse-"+node)
}

// restorePower undoes a power cut, if there was one; the agent is started by revive.
func (a *nemesisCluster) restorePower(node string) error {
	if !a.poweredOff[node] {
		return nil
	}
	delete(a.poweredOff, node)
	return a.Lab.Node(node).PowerOn()
}

// heal takes every fault back, whichever was there. It may be called at any time, also when nothing is broken.
func (a *nemesisCluster) heal() error {
	errs := []error{a.Lab.Heal()}
	for _, node := range Nodes {
		n := a.Lab.Node(node)
		errs = append(errs, n.StopStarving(), n.ThawAll(), a.restorePower(node), n.CableIn(), n.FreeDisk())
		for _, pid := range n.PIDs() {
			if err := n.Thaw(pid); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, err)
			}
		}
		if err := os.Remove(a.ignoreStopFile(node)); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
