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

// exclusiveGroup is the cold-standby group that runs the exclusive service.
const exclusiveGroup = "only"

// nextVersion is the version of the second build of had, which simulates an upgrade.
const nextVersion = "nemesis-next"

// diskSize is the size in bytes of each node's data disk. It is small, so that filling it is cheap.
const diskSize = 16 << 20

// nemesisCluster is a Cluster with a second, exclusive group. It is reused for many rounds. Only sendRequest
// is safe for concurrent use.
type nemesisCluster struct {
	*Cluster
	baseConfig      string          // The cluster.toml from which configFor starts.
	appliedPlan     Plan            // The plan whose timing profile and kernel lease are applied.
	appliedVersion  uint64          // Version of the latest applied configuration.
	runsNextVersion map[string]bool // By node.
	poweredOff      map[string]bool // By node.
	runLogDir       string          // Where the exclusive service records when it runs.
}

// BuildNemesis builds the programs that Nemesis needs into dir. The working directory must be inside the
// source tree.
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

// startNemesisCluster starts a cluster with the timing profile and kernel lease of the first plan.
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

// prepareLab creates the directory for the run logs and gives each node a small disk.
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

// buildBaseConfig adds the exclusive group to the usual cluster.toml. The short pending_timeout makes had
// kill the service soon if it ignores SIGTERM.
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

// configFor returns the cluster.toml with the timing profile and kernel lease of a plan.
func (a *nemesisCluster) configFor(p Plan) string {
	return fmt.Sprintf("kernel_lease = %q\n", p.Layer) + withTiming(a.baseConfig, p.Timing)
}

// applyPlanConfig applies the configuration of a plan, unless it is already applied.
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

// sendRequest tries the nodes in turn until one accepts the request. It does not use hactl, which would hang
// if it were started on a frozen node.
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

// agentBinary returns the path of the build of had that is currently installed on a node.
func (a *nemesisCluster) agentBinary(node string) string {
	if a.runsNextVersion[node] {
		return filepath.Join(a.Bin, "had-next")
	}
	return filepath.Join(a.Bin, "had")
}

func (a *nemesisCluster) startInstalledAgent(node string) error {
	return a.startAgentBinary(node, a.agentBinary(node))
}

// exitStatus returns how had exited on a node, and whether it has exited.
func (a *nemesisCluster) exitStatus(node string) (string, bool) {
	end, _ := a.supervisors[node].State()
	return end, end != ""
}

// restartExitedAgents does the job of systemd: it restarts had wherever it has exited. Exit code 78
// (EX_CONFIG) means that a restart cannot help, and is returned as an error.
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

// ignoreStopFile returns the path of the file whose existence makes a node's exclusive service ignore
// SIGTERM.
func (a *nemesisCluster) ignoreStopFile(node string) string {
	return filepath.Join(a.runLogDir, "refuse-"+node)
}

// restorePower undoes a power cut, if there was one. It does not start the agent.
func (a *nemesisCluster) restorePower(node string) error {
	if !a.poweredOff[node] {
		return nil
	}
	delete(a.poweredOff, node)
	return a.Lab.Node(node).PowerOn()
}

// heal undoes all faults. It is idempotent.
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
