package deployer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/deploy"
	"hacluster/internal/proc"
	"hacluster/internal/servicefs"
	"hacluster/internal/text"
	"hacluster/resources"
	"hacluster/resources/systemd"
	"hacluster/resources/tomcat"
)

// jobArgument is the first argument of the process that carries out a job.
const jobArgument = "__deploy"

// init turns this process into that of a job before the program can read any configuration or key.
func init() {
	if len(os.Args) != 4 || os.Args[1] != jobArgument {
		return
	}
	if err := (deploy.Store{Dir: os.Args[2]}).Serve(os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// delegate carries out a job in a process with normal priority, outside the sandbox of had.service.
func (c Config) delegate(ctx context.Context, job deploy.Job) (deploy.Result, error) {
	return deploy.Delegate(c.RunDir, job, func(jobFile string) error {
		args := []string{jobArgument, c.Store.Dir, jobFile}
		if isSandboxed() {
			program, err := os.Executable()
			if err != nil {
				return err
			}
			return systemd.RunFileCommand(ctx, "had-deploy", append([]string{program}, args...), jobTimeout)
		}

		var output strings.Builder
		cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
		cmd.Env, cmd.Stderr = proc.Environment(), &output
		if err := proc.Run(cmd); err != nil {
			return fmt.Errorf("running the installation process: %w: %s", err, text.Abbreviate(output.String(), 300))
		}
		return nil
	})
}

// isSandboxed reports whether systemd has made the system directories read-only for this process and its children.
func isSandboxed() bool {
	_, err := os.Stat("/run/systemd/system") // See sd_booted(3).
	return err == nil && os.Geteuid() == 0 && errors.Is(unix.Access("/usr", unix.W_OK), unix.EROFS)
}

// apacheDirs holds the configuration directories of the units in Linux distributions.
var apacheDirs = map[string][]string{"apache2.service": {"/etc/apache2"}, "httpd.service": {"/etc/httpd"}}

// findTarget returns the directories of a resource, which need not run.
func findTarget(ctx context.Context, spec resources.Spec) (target deploy.Target, err error) {
	target.Dirs = spec.DeployDirs
	start := resources.StartCheck{Command: spec.Command, Env: spec.Env, User: servicefs.User{Name: spec.User}}
	if spec.Unit != "" {
		unit := resources.UnitName(spec.Unit)
		if start, err = systemd.ForUnit(unit, spec, slog.New(slog.DiscardHandler)).CheckStart(ctx); err != nil {
			return target, fmt.Errorf("reading unit %s: %w", unit, err)
		}
		target.Dirs = slices.Concat(target.Dirs, apacheDirs[unit])
	}
	target.User = start.User.Name
	target.Base, target.AppBases = tomcat.FindDirectories(start, spec, deploy.IsProtected)
	return target, nil
}
