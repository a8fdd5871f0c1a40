package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/manage/api"
	"hacluster/internal/peer/witnessstore/storetest"
	"hacluster/test/lab"
)

// exclusiveGroup is the cold-standby group that runs the exclusive service, and writes to a mirrored directory.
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
	files           *FileAudit
}

// BuildNemesis builds the programs that Nemesis needs into dir. The working directory must be inside the
// source tree.
func BuildNemesis(ctx context.Context, dir string) error {
	if err := lab.Build(ctx, dir, "hacluster/cmd/had", "hacluster/cmd/hactl", lab.TestService,
		"hacluster/test/cmd/nemesis"); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-ldflags", "-X main.linkerVersion="+nextVersion, "-o",
		filepath.Join(dir, "had-next"), "hacluster/cmd/had")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building the next version: %w\n%s", err, out)
	}
	return nil
}

// startNemesisCluster starts a cluster with the timing profile and kernel lease of the first plan.
func startNemesisCluster(ctx context.Context, bin string, first Plan) (_ *nemesisCluster, err error) {
	c := &nemesisCluster{runsNextVersion: map[string]bool{}, poweredOff: map[string]bool{}}
	c.Cluster, err = StartCluster(ctx, Options{Bin: bin, NoApply: true, Mirrored: true, Prepare: c.prepareLab, WitnessStore: first.WitnessStore})
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	c.files = &FileAudit{Cluster: c.Cluster, Group: exclusiveGroup, Journal: filepath.Join(c.runLogDir, "acknowledged"),
		Dir: filepath.Base(MirroredDir(c.Lab))}
	if c.baseConfig, err = c.buildBaseConfig(); err != nil {
		return nil, err
	}
	if err = c.applyPlanConfig(ctx, first); err != nil {
		return nil, err
	}
	if err = c.WaitReady(ctx); err != nil {
		return nil, err
	}

	// This client makes the owner of the exclusive group hold connections during each start.
	target := netip.AddrPortFrom(c.Lab.VIP(1).Addr(), exclusivePort)
	if _, err = c.Lab.StartClient(lab.ClientOptions{Target: target, Interval: 200 * time.Millisecond}); err != nil {
		return nil, err
	}
	return c, c.StartInstruments(c.Lab.VIP(1).Addr())
}

// prepareLab creates the directories for the run logs and the mirrored files, and gives each node a small disk.
func (c *nemesisCluster) prepareLab(l *lab.Lab) error {
	c.runLogDir = filepath.Join(l.Dir(), "runs")
	if err := os.MkdirAll(c.runLogDir, 0o755); err != nil {
		return err
	}
	for _, node := range Nodes {
		if err := l.Node(node).MountSmallDisk(diskSize, "var", "lib"); err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Join(DataDisk(l.Node(node)), filepath.Base(MirroredDir(l))), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// buildBaseConfig adds the exclusive group to the usual cluster.toml. The short pending_timeout makes had
// kill the service soon if it ignores SIGTERM.
func (c *nemesisCluster) buildBaseConfig() (string, error) {
	text, err := c.Config()
	if err != nil {
		return "", err
	}
	return text + fmt.Sprintf(`
[[group]]
name = %q
standby = "cold"
mirrored_data = [%q]

[[group.resource]]
name = "writer"
type = "process"
command = ["/bin/sh", "-c", %q, "writer", %[2]q, %[4]q]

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
probe = [{ type = "http", url = "http://127.0.0.1:%d/" }]
`, exclusiveGroup, MirroredDir(c.Lab), FileWriterScript, c.files.Journal, c.Lab.VIP(1),
		filepath.Join(c.Bin, "nemesis"), c.runLogDir, exclusivePort), nil
}

// configFor returns the cluster.toml with the timing profile and kernel lease of a plan.
func (c *nemesisCluster) configFor(p Plan) string {
	return fmt.Sprintf("lease_enforcement = %q\n", p.Layer) + withTiming(c.baseConfig, p.Timing)
}

// applyPlanConfig applies the configuration of a plan, unless it is already applied.
func (c *nemesisCluster) applyPlanConfig(ctx context.Context, p Plan) error {
	if c.appliedPlan.Timing == p.Timing && c.appliedPlan.Layer == p.Layer {
		return nil
	}
	r, err := c.sendRequest(ctx, api.ApplyRequest{Config: c.configFor(p), File: "cluster.toml"})
	if err == nil {
		c.appliedPlan, c.appliedVersion = p, max(r.Version, c.appliedVersion)
	}
	return err
}

// sendRequest tries the nodes in turn until one accepts the request. It does not use hactl, which would hang
// if it were started on a frozen node.
func (c *nemesisCluster) sendRequest(ctx context.Context, w api.Request) (r api.Reply, err error) {
	err = errors.New("no agent answers")
	for _, node := range slices.Backward(c.nodeNames) {
		one, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		client := api.NewSocketClient(c.socketPath(node))
		r, err = client.Write(one, w)
		client.Close()
		cancel()
		if err == nil {
			return r, nil
		}
	}
	return r, err
}

// lastNode returns the witness, or the second member if the cluster has a witness store.
func (c *nemesisCluster) lastNode() string { return c.nodeNames[len(c.nodeNames)-1] }

// agentBinary returns the path of the build of had that is currently installed on a node.
func (c *nemesisCluster) agentBinary(node string) string {
	if c.runsNextVersion[node] {
		return filepath.Join(c.Bin, "had-next")
	}
	return filepath.Join(c.Bin, "had")
}

func (c *nemesisCluster) startInstalledAgent(node string) error {
	return c.startAgentBinary(node, c.agentBinary(node))
}

// exitStatus returns how had exited on a node, and whether it has exited.
func (c *nemesisCluster) exitStatus(node string) (string, bool) {
	end, _ := c.supervisors[node].State()
	return end, end != ""
}

// restartExitedAgents does the job of systemd: it restarts had wherever it has exited. Exit code 78
// (EX_CONFIG) means that a restart cannot help, and is returned as an error.
func (c *nemesisCluster) restartExitedAgents() error {
	var errs []error
	for _, node := range c.nodeNames {
		end, gone := c.exitStatus(node)
		switch {
		case !gone:
		case strings.Contains(end, "78"):
			errs = append(errs, fmt.Errorf("had on %s refuses to start (exit code 78), see its log", node))
		default:
			errs = append(errs, c.startInstalledAgent(node))
		}
	}
	return errors.Join(errs...)
}

// ignoreStopFile returns the path of the file whose existence makes a node's exclusive service ignore
// SIGTERM.
func (c *nemesisCluster) ignoreStopFile(node string) string {
	return filepath.Join(c.runLogDir, "refuse-"+node)
}

// restorePower undoes a power cut, if there was one. It does not start the agent.
func (c *nemesisCluster) restorePower(node string) error {
	if !c.poweredOff[node] {
		return nil
	}
	delete(c.poweredOff, node)
	return c.Lab.Node(node).PowerOn()
}

// heal undoes all faults. It is idempotent.
func (c *nemesisCluster) heal() error {
	if c.opts.WitnessStore {
		c.setStoreFault(storetest.Fault{}, members...)
	}
	errs := []error{c.Lab.Heal()}
	for _, node := range Nodes {
		n := c.Lab.Node(node)
		errs = append(errs, n.StopStarving(), n.ThawAll(), c.restorePower(node), n.CableIn(), n.FreeDisk())
		for _, pid := range n.PIDs() {
			if err := n.Thaw(pid); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, err)
			}
		}
		if err := os.Remove(c.ignoreStopFile(node)); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
