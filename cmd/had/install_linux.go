package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources/systemd"
)

// The unit files as the packages install them. `had install` substitutes the paths of this installation.
var (
	//go:embed had.service
	agentUnit string
	//go:embed had@.service
	witnessUnit string
)

const unitDir = "/etc/systemd/system"

// unit is the systemd unit of one agent.
type unit struct {
	name string
	file string // name of the unit file, which differs from name for a template
	text string
}

// newUnit returns the unit that runs bin with the given had.toml. For an instance it returns the witness
// template, which derives the path of had.toml from the instance name.
func newUnit(bin, config, instance string) unit {
	if instance != "" {
		return unit{
			name: "had@" + instance + ".service",
			file: "had@.service",
			text: strings.ReplaceAll(witnessUnit, "/usr/bin/had", bin),
		}
	}
	paths := strings.NewReplacer("/usr/bin/had", bin, "/etc/had/had.toml", config, "/etc/had", filepath.Dir(config))
	return unit{name: unitName, file: unitName, text: paths.Replace(agentUnit)}
}

// write writes the unit file under root. If a package has installed an identical file, write removes the
// local copy instead, because a copy would override future versions of the package.
func (u unit) write(root string) (path string, written bool, err error) {
	path = filepath.Join(root, unitDir, u.file)
	packaged, err := os.ReadFile(filepath.Join(root, text.PackagedUnitDir, u.file))
	if err == nil && string(packaged) == u.text {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return path, false, err
		}
		return path, false, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return path, false, err
	}
	return path, true, os.WriteFile(path, []byte(u.text), 0o644)
}

// installCommand implements `had install`.
type installCommand struct {
	config   string
	instance string
	root     string
	now      bool
}

// isLiveSystem reports whether the value of --root is the running system, as opposed to an image.
func isLiveSystem(root string) bool { return root == "/" }

func rootFlag(dst *string) cli.Flag {
	return &cli.StringFlag{Name: "root", Value: "/",
		Usage:       "Use `DIR` as the root directory and do not call systemd, for building images",
		Destination: dst}
}

func instanceFlag(dst *string) cli.Flag {
	return &cli.StringFlag{Name: "instance",
		Usage:       "Install the agent had@`NAME`, which is the witness of another cluster",
		Destination: dst}
}

func (cmd *installCommand) command() *cli.Command {
	return &cli.Command{Name: "install", Usage: "Install and enable the systemd service",
		UsageText: "had install --now",
		Flags: []cli.Flag{configFlag(&cmd.config), instanceFlag(&cmd.instance), rootFlag(&cmd.root),
			&cli.BoolFlag{Name: "now", Usage: "Also start the service", Destination: &cmd.now}},
		Action: cmd.run}
}

func (cmd *installCommand) run(c *cli.Context) error {
	if cmd.instance != "" {
		cmd.config = config.InstanceFile(cmd.instance)
	}
	if isLiveSystem(cmd.root) {
		if err := cmd.checkPrerequisites(); err != nil {
			return configError{err}
		}
	}
	bin, err := os.Executable()
	if err != nil {
		return err
	}
	if isLiveSystem(cmd.root) && isInTempDir(bin) {
		return configError{fmt.Errorf("cannot install %s: the file is in a temporary directory and would be deleted "+
			"at the next reboot\n  what to do: copy had and hactl to /usr/local/bin, and run the command from there", bin)}
	}
	file, err := filepath.Abs(cmd.config) // A service starts in the root directory.
	if err != nil {
		return err
	}
	u := newUnit(bin, file, cmd.instance)
	path, written, err := u.write(cmd.root)
	if err != nil {
		return err
	}
	if written {
		fmt.Fprintln(c.App.Writer, "wrote", path)
	}
	if !isLiveSystem(cmd.root) {
		return nil
	}
	return cmd.enable(c, u)
}

// enable creates the user groups, enables the unit, and prints the next step.
func (cmd *installCommand) enable(c *cli.Context, u unit) error {
	createUserGroups(c.Context, c.App.Writer)
	if err := enableUnit(c.Context, u.name, cmd.now); err != nil {
		return err
	}
	name := strings.TrimSuffix(u.name, ".service")
	if cmd.now {
		fmt.Fprintf(c.App.Writer, "Enabled and started the service %s. To check the cluster, run: hactl status\n", name)
	} else {
		fmt.Fprintf(c.App.Writer, "Enabled the service %s. To start it, run: %s\n", name, text.StartCommand(name))
	}
	return nil
}

// isInTempDir reports whether file is in a directory that the system clears.
func isInTempDir(file string) bool {
	return slices.ContainsFunc([]string{"/tmp/", "/var/tmp/", "/run/", "/dev/shm/"},
		func(dir string) bool { return strings.HasPrefix(file, dir) })
}

// createUserGroups creates the groups whose members may use the control socket. Without them only root has
// access.
func createUserGroups(ctx context.Context, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	args := []string{"--inline"}
	for _, role := range localsock.Roles {
		args = append(args, "g "+localsock.Groups[role]+" - -") // sysusers.d(5)
	}
	if text, err := exec.CommandContext(ctx, "systemd-sysusers", args...).CombinedOutput(); err != nil {
		fmt.Fprintf(out, "warning: failed to create the user groups of had, so only root can use hactl "+
			"on this node: %v %s\n", err, text)
	}
}

// checkPrerequisites checks that the caller is root and that the node is configured.
func (cmd *installCommand) checkPrerequisites() error {
	if os.Geteuid() > 0 {
		return errors.New("had install needs root, because it writes to /etc\n" +
			"  what to do: run the command as root or with sudo")
	}
	n, err := loadNodeForInstall(cmd.config)
	if err != nil {
		return err
	}
	if cmd.instance != "" && n.Role != cluster.RoleWitness {
		return fmt.Errorf("%s: node %s is a member, but the instance had@%s can only be a witness\n"+
			"  what to do: join with --role witness, or use a separate "+
			"machine without --instance", cmd.config, n.Name, cmd.instance)
	}
	return nil
}

// uninstallCommand implements `had uninstall`. It keeps the configuration and the data, which contain the
// node's identity.
type uninstallCommand struct {
	root        string
	keepEnabled bool
}

func (cmd *uninstallCommand) command() *cli.Command {
	return &cli.Command{Name: "uninstall", Usage: "Stop, disable and remove the systemd service",
		Description: "The configuration and the data are kept.",
		UsageText:   "had uninstall",
		Flags: []cli.Flag{rootFlag(&cmd.root), &cli.BoolFlag{Name: "keep-enabled", Destination: &cmd.keepEnabled,
			Usage: "Stop the service but leave it enabled, so that it starts again when the package is reinstalled"}},
		Action: cmd.run}
}

func (cmd *uninstallCommand) run(c *cli.Context) error {
	path := filepath.Join(cmd.root, unitDir, unitName)
	if isLiveSystem(cmd.root) {
		if err := stopUnit(c.Context, !cmd.keepEnabled); err != nil {
			return err
		}
	}
	if err := os.Remove(path); err == nil {
		fmt.Fprintln(c.App.Writer, "removed", path)
	} else if !errors.Is(err, os.ErrNotExist) { // A package has its unit in another directory.
		return err
	}
	if !isLiveSystem(cmd.root) {
		return nil
	}
	releaseErr := releaseVIPs(c.App.Writer)
	units, err := systemd.UnmanageAll()
	for _, u := range units {
		fmt.Fprintf(c.App.Writer, "Restored the Restart= setting of %s. To start the unit at boot, run: "+
			"systemctl enable %[1]s\n", u)
	}
	fmt.Fprint(c.App.Writer, membershipReminder(config.NodeFile()))
	return errors.Join(releaseErr, err, reloadUnits(c.Context))
}
